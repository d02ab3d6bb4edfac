# A Sidekiq worker for workers_test.go: sidekiq_worker.rb work|add FILE. Its server loads this file too.
require "sidekiq"

URL = "redis://#{ENV.fetch("REDIS_ADDRESS")}/0"
Sidekiq.configure_client { |config| config.redis = {url: URL} }
Sidekiq.configure_server { |config| config.redis = {url: URL} }

class Again
  include Sidekiq::Worker

  def perform(mark)
    File.write(mark, "")
    sleep 0.02
    Again.perform_async(mark)
  end
end

unless Sidekiq.server?
  if ARGV[0] == "work"
    exec("sh", File.join(__dir__, "ruby.sh"), "-rsidekiq/cli", "-e", "Sidekiq::CLI.instance.tap(&:parse).run", "--", "-r", __FILE__, "-c", "2")
  end
  10.times { Again.perform_async(ARGV[1]) }
end
