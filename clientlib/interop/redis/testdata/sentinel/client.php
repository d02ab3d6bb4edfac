<?php
// Predis in Sentinel mode, with its defaults: client.php NAME HOST:PORT... See mappedports_test.go.

require 'Predis/Autoloader.php';
Predis\Autoloader::register();

$name = $argv[1];
$sentinels = array_map(fn ($address) => "tcp://$address", array_slice($argv, 2));
$connect = fn () => new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
for ($client = $connect(); true; usleep(50000)) {
    try {
        $written = $client->incr($name);
        // A client whose first command is a read looks for a replica.
        if ($connect()->get($name) < $written) {
            exit("$name has read an old value\n");
        }
        echo $name, ' ', $client->getConnection()->getCurrent()->getParameters()->port, "\n";
    } catch (Predis\PredisException $error) {
        echo "$name failed: ", $error->getMessage(), "\n";
        $client = $connect();
    }
}
