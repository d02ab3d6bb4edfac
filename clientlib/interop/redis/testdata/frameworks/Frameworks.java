import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.redisson.Redisson;
import org.redisson.api.*;
import org.redisson.config.Config;
import org.springframework.cache.Cache;
import org.springframework.data.redis.cache.*;
import org.springframework.data.redis.connection.*;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.RedisTemplate;
import org.springframework.data.redis.listener.*;
import org.springframework.data.redis.serializer.RedisSerializer;
import org.springframework.session.*;
import org.springframework.session.data.redis.*;
import org.springframework.session.data.redis.config.ConfigureNotifyKeyspaceEventsAction;
import org.springframework.session.events.*;

/** Frameworks.java redisson|session|cache. frameworks_test.go describes the server in the environment. */
public class Frameworks {
  static final String ADDRESS = System.getenv("REDIS_ADDRESS");
  static final String LAYOUT = System.getenv("REDIS_LAYOUT");
  static final boolean NEEDS_TAGS = !Set.of("single", "spread").contains(LAYOUT);
  static final int PATIENCE_MS = 120_000;

  public static void main(String[] args) {
    try {
      if (args[0].equals("redisson")) redisson();
      else if (args[0].equals("cache")) cache();
      else session();
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  static void same(String what, Object got, Object want) {
    if (!Objects.equals(got, want)) throw new AssertionError(what + ": got " + got + ", want " + want);
  }

  static void redisson() throws Exception {
    Config config = new Config();
    if (LAYOUT.equals("slots")) config.useClusterServers().addNodeAddress("redis://" + ADDRESS).setTimeout(PATIENCE_MS);
    else config.useSingleServer().setAddress("redis://" + ADDRESS).setTimeout(PATIENCE_MS);
    RedissonClient client = Redisson.create(config);

    RBucket<Integer> counter = client.getBucket("redisson:counter");
    counter.set(0);
    Callable<Void> increments = () -> {
      for (int i = 0; i < 10; i++) {
        RLock lock = client.getLock("redisson:lock");
        lock.lock();
        counter.set(counter.get() + 1);
        lock.unlock();
      }
      return null;
    };
    for (Future<Void> done : Executors.newFixedThreadPool(4).invokeAll(Collections.nCopies(4, increments))) done.get();
    same("counter under a lock", counter.get(), 40);

    RMapCache<String, String> cache = client.getMapCache("redisson:cache");
    cache.put("user", "Ann", 10, TimeUnit.MINUTES);
    same("putIfAbsent", cache.putIfAbsent("user", "Bob"), "Ann");
    same("cache", cache.readAllMap(), Map.of("user", "Ann"));

    RRateLimiter limiter = client.getRateLimiter("redisson:limiter");
    limiter.trySetRate(RateType.OVERALL, 2, Duration.ofHours(1));
    same("limiter", List.of(limiter.tryAcquire(), limiter.tryAcquire(), limiter.tryAcquire()), List.of(true, true, false));

    RBlockingQueue<String> queue = client.getBlockingQueue("redisson:queue");
    RTopic topic = client.getTopic("redisson:topic");
    topic.addListener(String.class, (channel, message) -> queue.offerAsync(message));
    topic.publish("hello");
    same("message through a topic and a queue", queue.poll(PATIENCE_MS, TimeUnit.MILLISECONDS), "hello");
  }

  /** Spring's cache is cleared with KEYS and a single DEL of all its entries. */
  static void cache() throws Exception {
    String[] at = ADDRESS.split(":");
    LettuceConnectionFactory factory = new LettuceConnectionFactory(at[0], Integer.parseInt(at[1]));
    factory.start();
    // By default, put and clear return before the server has answered.
    RedisCacheManager manager = RedisCacheManager.builder(RedisCacheWriter.create(factory, c -> c.immediateWrites())).build();
    Cache products = manager.getCache("products"), users = manager.getCache("users");
    List<Callable<Void>> puts = new ArrayList<>();
    for (int i = 0; i < 25_000; i++) {
      int n = i;
      puts.add(() -> {
        products.put(new UUID(0, n).toString(), n);
        return null;
      });
    }
    for (Future<Void> done : Executors.newFixedThreadPool(64).invokeAll(puts)) done.get();
    users.put("ann", 1);
    RedisKeyCommands keys = factory.getConnection().keyCommands();
    same("entries", keys.keys("products::*".getBytes()).size(), puts.size());
    products.clear();
    same("entries after clear", keys.keys("products::*".getBytes()).size(), 0);
    same("entry of another cache", users.get("ann", Integer.class), 1);
  }

  static void session() throws Exception {
    String[] at = ADDRESS.split(":");
    LettuceConnectionFactory factory = LAYOUT.equals("slots")
        ? new LettuceConnectionFactory(new RedisClusterConfiguration(List.of(ADDRESS)))
        : new LettuceConnectionFactory(at[0], Integer.parseInt(at[1]));
    factory.start();
    RedisTemplate<String, Object> template = new RedisTemplate<>();
    template.setConnectionFactory(factory);
    template.setKeySerializer(RedisSerializer.string());
    template.setHashKeySerializer(RedisSerializer.string());
    template.afterPropertiesSet();

    // A login renames the session's key.
    String namespace = NEEDS_TAGS ? "{spring}" : "spring";
    RedisSessionRepository plain = new RedisSessionRepository(template);
    plain.setRedisKeyNamespace(namespace + ":plain");
    plain.deleteById(logIn(plain));

    RedisIndexedSessionRepository indexed = new RedisIndexedSessionRepository(template);
    indexed.setRedisKeyNamespace(namespace + ":indexed");
    String id = logIn(indexed);
    same("sessions of a user", indexed.findByPrincipalName("ann").keySet(), Set.of(id));
    indexed.deleteById(id);
    same("session after logout", indexed.findById(id), null);
    same("sessions of a user after logout", indexed.findByPrincipalName("ann").keySet(), Set.of());

    if (!NEEDS_TAGS) sessionEvents(template);
  }

  /** Keyspace notifications report the end of a session, and remove it from the principal index. */
  static void sessionEvents(RedisTemplate<String, Object> template) throws Exception {
    RedisIndexedSessionRepository sessions = new RedisIndexedSessionRepository(template);
    BlockingQueue<AbstractSessionEvent> events = new LinkedBlockingQueue<>();
    sessions.setApplicationEventPublisher(event -> events.add((AbstractSessionEvent) event));

    // @EnableRedisIndexedHttpSession makes the same calls, but needs a servlet container.
    RedisConnection connection = template.getConnectionFactory().getConnection();
    new ConfigureNotifyKeyspaceEventsAction().configure(connection);
    RedisMessageListenerContainer listeners = new RedisMessageListenerContainer();
    listeners.setConnectionFactory(template.getConnectionFactory());
    listeners.setMaxSubscriptionRegistrationWaitingTime(PATIENCE_MS);
    listeners.addMessageListener(sessions, List.of(
        new ChannelTopic(sessions.getSessionDeletedChannel()),
        new ChannelTopic(sessions.getSessionExpiredChannel()),
        new PatternTopic(sessions.getSessionCreatedChannelPrefix() + "*")));
    listeners.afterPropertiesSet();
    listeners.start();

    List<String> ids = new ArrayList<>();
    for (int i = 0; i < 8; i++) {
      ids.add(logIn(sessions));
      nextEvent(events, SessionCreatedEvent.class);
    }
    same("sessions of a user", sessions.findByPrincipalName("ann").keySet(), Set.copyOf(ids));

    String closed = ids.remove(0);
    sessions.deleteById(closed);
    same("deleted session", nextEvent(events, SessionDeletedEvent.class).getId(), closed);

    String idle = ids.remove(0);
    setTimeout(sessions, idle, Duration.ofSeconds(1));
    Session expired = nextEvent(events, SessionExpiredEvent.class);
    same("expired session", expired.getId(), idle);
    same("attribute of the expired session", expired.getAttribute("cart"), 3);
    same("session after expiry", sessions.findById(idle), null);
    String index = "spring:session:index:" + FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME + ":ann";
    same("principal index", template.opsForSet().members(index), Set.copyOf(ids));
    connection.serverCommands().setConfig("notify-keyspace-events", "");
  }

  static Session nextEvent(BlockingQueue<AbstractSessionEvent> events, Class<?> kind) throws InterruptedException {
    AbstractSessionEvent event = events.poll(PATIENCE_MS, TimeUnit.MILLISECONDS);
    same("event", event == null ? null : event.getClass(), kind);
    return event.getSession();
  }

  static <S extends Session> void setTimeout(SessionRepository<S> sessions, String id, Duration timeout) {
    S session = sessions.findById(id);
    session.setMaxInactiveInterval(timeout);
    sessions.save(session);
  }

  /** Stores a session, changes its ID as a login does, and returns the new ID. */
  static <S extends Session> String logIn(SessionRepository<S> sessions) {
    S session = sessions.createSession();
    session.setAttribute("cart", 3);
    sessions.save(session);
    String anonymous = session.getId();
    session = sessions.findById(anonymous);
    String id = session.changeSessionId();
    session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "ann");
    sessions.save(session);
    same("session under its former ID", sessions.findById(anonymous), null);
    same("attribute", sessions.findById(id).getAttribute("cart"), 3);
    return id;
  }
}
