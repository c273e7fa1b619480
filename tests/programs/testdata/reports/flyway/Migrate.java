import org.flywaydb.core.Flyway;

public class Migrate {
  public static void main(String[] args) {
    var env = System.getenv();
    var flyway = new Flyway();
    flyway.setDataSource(
        "jdbc:postgresql://%s:%s/%s".formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE")),
        env.get("PGUSER"), env.get("PGPASSWORD"));
    flyway.migrate();
  }
}
