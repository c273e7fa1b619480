<!-- The version of Redisson that results/make.sh tunes. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>adapter</groupId>
  <artifactId>adapter</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.redisson</groupId>
      <artifactId>redisson</artifactId>
      <version>4.9.0</version>
    </dependency>
  </dependencies>
</project>
