# Sidekiq runs immediate, scheduled, retried and dead jobs on two queues. Its server process loads this file too.
require "sidekiq"
require "sidekiq/api"

URL = "redis://#{ENV.fetch("REDIS_ADDRESS")}/0"
Sidekiq.configure_client { |config| config.redis = {url: URL} }
Sidekiq.configure_server do |config|
  config.redis = {url: URL}
  config.options[:poll_interval_average] = 0.5
end

class Square
  include Sidekiq::Worker

  def perform(n)
    Sidekiq.redis { |redis| redis.hset("squares", n, n * n) }
  end
end

class Failing
  include Sidekiq::Worker
  sidekiq_options retry: 1, queue: "critical"
  sidekiq_retry_in { 1 }

  def perform
    Sidekiq.redis { |redis| redis.incr("failures") }
    raise "this job always fails"
  end
end

unless Sidekiq.server?
  server = spawn("sh", File.join(__dir__, "ruby.sh"), "-rsidekiq/cli", "-e", "Sidekiq::CLI.instance.tap(&:parse).run",
    "--", "-r", __FILE__, "-c", "4", "-q", "critical", "-q", "default")
  await = lambda do |&condition|
    until condition.call
      abort "the server has ended" if Process.wait(server, Process::WNOHANG)
      sleep 0.05
    end
  end
  begin
    20.times { |n| Square.perform_async(n) }
    Square.perform_bulk((20...30).map { |n| [n] })
    Square.perform_in(0.5, 30)
    Failing.perform_async
    squares = -> { Sidekiq.redis { |redis| redis.hgetall("squares") } }
    failures = -> { Sidekiq.redis { |redis| redis.get("failures") } }
    await.call { failures.call == "2" && Sidekiq::DeadSet.new.size == 1 }
    Sidekiq::DeadSet.new.retry_all
    await.call { failures.call == "3" && Sidekiq::DeadSet.new.size == 1 }
    Sidekiq::DeadSet.new.clear
    Square.set(queue: "unserved").perform_async(99)
    Sidekiq::Queue.new("unserved").clear
    await.call { squares.call.size == 31 && Sidekiq::ProcessSet.new.size == 1 }
    abort "wrong results: #{squares.call}" unless squares.call.all? { |n, square| square.to_i == n.to_i**2 }
    abort "jobs are left" unless Sidekiq::Stats.new.enqueued + Sidekiq::DeadSet.new.size == 0
  ensure
    Process.kill("KILL", server)
  end
end
