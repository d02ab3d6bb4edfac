// ioredis in Sentinel mode: node client.js HOST:PORT... See sentinel_test.go.
const Redis = require("ioredis");

const sentinels = process.argv.slice(2).map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const client = new Redis({ name: "mymaster", sentinels, failoverDetector: true, sentinelCommandTimeout: 2000 });
client.on("error", (error) => console.log("ioredis failed:", error.message));
// The failover detector ends the client if +switch-master arrives while it asks for the master.
client.on("end", () => client.connect().catch((error) => console.log("ioredis failed:", error.message)));

async function step() {
  try {
    await client.incr("ioredis");
    console.log("ioredis", /tcp_port:(\d+)/.exec(await client.info("server"))[1]);
  } catch (error) {
    console.log("ioredis failed:", error.message);
  }
  setTimeout(step, 50);
}
step();
