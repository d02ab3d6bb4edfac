<!-- The clients that Suite.java uses. java_test.go has their versions in the name of their folder. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>suite</groupId>
  <artifactId>suite</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>redis.clients</groupId><artifactId>jedis</artifactId><version>8.0.2</version></dependency>
    <dependency><groupId>io.lettuce</groupId><artifactId>lettuce-core</artifactId><version>7.9.0.RELEASE</version></dependency>
  </dependencies>
</project>
