package org.redisson.misc;

import java.net.InetSocketAddress;
import java.net.URI;

/** Replaces a class of Redisson 3.8 that changes final fields of URI, which Java 12 and later forbid. */
public class URIBuilder {
  public static URI create(String uri) {
    return URI.create(uri);
  }

  public static void patchUriObject() {}

  public static void restoreUriObject() {}

  public static boolean compare(InetSocketAddress address, URI uri) {
    return address.getPort() == uri.getPort();
  }
}
