# Sidekiq's perform_bulk pushes 1,000 jobs with one command.
require "sidekiq"
require "sidekiq/api"

Sidekiq.configure_client { |config| config.redis = {url: "redis://#{ENV.fetch("REDIS_ADDRESS")}/0"} }

class Mail
  include Sidekiq::Worker
  sidekiq_options queue: "mail"
end

arguments = (0...1000).map { |n| [n, "x" * 1024] }
ids = Mail.perform_bulk(arguments)
jobs = Sidekiq::Queue.new("mail").to_a
abort "#{jobs.size} jobs are queued" unless jobs.map(&:jid).sort == ids.sort && jobs.map(&:args).sort == arguments
