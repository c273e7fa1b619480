package db.migration;

import java.sql.Connection;
import org.flywaydb.core.api.migration.jdbc.JdbcMigration;

public class V1__Widgets implements JdbcMigration {
  @Override
  public void migrate(Connection connection) throws Exception {
    System.out.println("migration begins");
    try (var statement = connection.createStatement()) {
      statement.execute("CREATE TABLE IF NOT EXISTS widgets (id int PRIMARY KEY)");
    }
    Thread.sleep(500);
    System.out.println("migration ends");
  }
}
