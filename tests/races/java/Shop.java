import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.UUID;
import java.util.concurrent.Executors;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/** A web server with HikariCP and Jedis. In the buggy one, the lock lies inside the transaction. */
public class Shop {
  private static final String KEY = "lock:account:1";
  private static final String RELEASE =
      "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";

  private static void deposit(Connection db, RedisClient redis, boolean buggy)
      throws SQLException, InterruptedException {
    var token = UUID.randomUUID().toString();
    while (redis.set(KEY, token, SetParams.setParams().nx().px(30000)) == null) {
      Thread.sleep(50);
    }
    try (var read = db.prepareStatement("select balance from account where id = 1");
        var write = db.prepareStatement("update account set balance = ? where id = 1");
        var log = db.prepareStatement("insert into entry (amount) values (10)")) {
      var row = read.executeQuery();
      row.next();
      write.setInt(1, row.getInt(1) + 10);
      write.executeUpdate();
      log.executeUpdate();
      if (!buggy) {
        db.commit();
      }
    } finally {
      redis.eval(RELEASE, 1, KEY, token);
    }
    db.commit();
  }

  /** Takes the variant as its argument. */
  public static void main(String[] args) throws IOException {
    var url = URI.create(System.getenv("DATABASE_URL"));
    var pool = new HikariDataSource();
    pool.setJdbcUrl("jdbc:" + url.toString().replace(url.getUserInfo() + "@", ""));
    pool.setUsername(url.getUserInfo());
    pool.setAutoCommit(false);
    var redis = RedisClient.create(URI.create(System.getenv("REDIS_URL")));
    var port = Integer.parseInt(System.getenv("LEASEHOLD_PORT"));
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", port), 0);
    server.setExecutor(Executors.newCachedThreadPool());
    server.createContext("/", exchange -> {
      int status = 204;
      try (var db = pool.getConnection()) {
        deposit(db, redis, args[0].equals("buggy"));
      } catch (SQLException | InterruptedException error) {
        error.printStackTrace();
        status = 500;
      }
      exchange.sendResponseHeaders(status, -1);
      exchange.close();
    });
    server.start();
  }
}
