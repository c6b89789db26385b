//! Tells the kind of a server from the scheme of a URL or the name of a variable.

/// How URLs and the names of variables call the servers that have data to lose, and their usual port.
const KINDS: [(&str, Option<u16>); 15] = [
    ("sentinel sentinels", Some(26379)),
    ("redis rediss redishost valkey valkeys", Some(6379)),
    ("postgres postgresql postgis pgsql psql pg pghost pghostaddr", Some(5432)),
    ("mysql mysql2 mariadb", Some(3306)),
    ("mongo mongodb", Some(27017)),
    ("mssql sqlserver", Some(1433)),
    ("oracle", Some(1521)),
    ("cassandra", Some(9042)),
    ("memcache memcached", Some(11211)),
    ("amqp pyamqp rabbitmq", Some(5672)),
    ("amqps", Some(5671)),
    ("kafka", Some(9092)),
    ("nats", Some(4222)),
    ("mqtt", Some(1883)),
    (
        "db database datasource jdbc broker queue sqs pulsar stomp activemq clickhouse cockroachdb neo4j elasticsearch",
        None,
    ),
];

pub(crate) fn is_among(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|own| own.eq_ignore_ascii_case(word))
}

pub(crate) fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
}

/// If a scheme or a name speaks of a server with data: its usual port, if it has one.
pub(crate) fn kind_of(text: &str) -> Option<Option<u16>> {
    KINDS
        .iter()
        .find(|(list, _)| words(text).any(|word| is_among(list, word)))
        .map(|(_, port)| *port)
}
