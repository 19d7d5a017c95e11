<?php
// SPDX-License-Identifier: PostgreSQL
//
// Symfony Messenger with its Doctrine transport, which uses LISTEN and FOR UPDATE.
require 'Doctrine/DBAL/autoload.php';
require 'Symfony/Component/Messenger/autoload.php';
require 'Symfony/Component/Messenger/Bridge/Doctrine/autoload.php';

use Doctrine\DBAL\DriverManager;
use Symfony\Component\Messenger;
use Symfony\Component\Messenger\Bridge\Doctrine\Transport;

final class Work
{
    public function __construct(public int $number)
    {
    }
}

function transport(): Transport\DoctrineTransport
{
    $database = DriverManager::getConnection(['url' => getenv('DATABASE_URL')]);
    $configuration = Transport\PostgreSqlConnection::buildConfiguration('doctrine://default');
    return new Transport\DoctrineTransport(
        new Transport\PostgreSqlConnection($configuration, $database),
        new Messenger\Transport\Serialization\PhpSerializer()
    );
}

function handle(Work $work): void
{
    if (file_exists('hold')) {
        echo "holding $work->number\n";
    }
    do {
        usleep(100000);
    } while (file_exists('hold'));
    echo "done $work->number\n";
}

if ($argv[1] === 'install') {
    transport()->setup();
} elseif ($argv[1] === 'worker') {
    $handlers = new Messenger\Handler\HandlersLocator([Work::class => ['handle']]);
    $bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);
    (new Messenger\Worker(['jobs' => transport()], $bus))->run();
} else {
    // As in a web request, each message has a new connection.
    while ($number = (int) fgets(STDIN)) {
        try {
            transport()->send(new Messenger\Envelope(new Work($number)));
            echo "accepted $number\n";
        } catch (Exception $error) {
            echo 'failed ', strtr($error->getMessage(), "\n", ' '), "\n";
        }
        gc_collect_cycles();
    }
}
