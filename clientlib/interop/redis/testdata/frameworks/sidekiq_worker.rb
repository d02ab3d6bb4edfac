# A Sidekiq worker; jobSystem in workers_test.go describes the arguments. Its server loads this file too.
require "sidekiq"

URL = "redis://#{ENV.fetch("REDIS_ADDRESS")}/0"
Sidekiq.configure_client { |config| config.redis = {url: URL} }
Sidekiq.configure_server { |config| config.redis = {url: URL} }

class Again
  include Sidekiq::Worker

  def perform(queue, mark, left, pause)
    File.write(mark, ".", mode: "a")
    sleep pause / 1000.0
    Again.set(queue: queue).perform_async(queue, mark, left - 1, pause) if left > 1
  end
end

unless Sidekiq.server?
  if ARGV[0] == "work"
    exec("sh", File.join(__dir__, "ruby.sh"), "-rsidekiq/cli", "-e", "Sidekiq::CLI.instance.tap(&:parse).run", "--", "-r", __FILE__,
      "-c", ARGV[1], "-q", "high", "-q", "low")
  end
  (%w[high low] * 8).each { |queue| Again.set(queue: queue).perform_async(queue, ARGV[1], ARGV[2].to_i, ARGV[3].to_i) }
end
