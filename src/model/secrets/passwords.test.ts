import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withoutCredentials, withoutPasswords } from './passwords.ts';

/** In each text, the password is between `«` and `»`. */
const withPasswords = [
  'postgres://app:«s3cret»@db:5432/shop?sslmode=disable',
  'postgresql+psycopg://app:«a/b+c=»@db/shop',
  'mysql://app:«p@ss#w:rd»@db/shop?to=a@b',
  'smtps://me@example.org:«s3cret»@mail.example.org:465',
  "postgres://app:«it's»@db/shop",
  "sh -c 'serve amqp://app:«s3cret»@queue'",
  '+      SECRET_KEY_BASE: «0a1b»\n-APP_KEY=«base64:0a1b»\n       - HASH_SALT=«0a1b»\n',
  'redis://:«s3cret»@cache:6379/0',
  'redis://«s3cret»@cache',
  'mongodb://a:«one»@m1:27017,m2:27017/x,amqp://b:«two»@queue',
  'https://«0123abcd»@errors.example.org/4',
  'jdbc:postgresql://db/shop?user=app&password=«s3cret»&ssl=true',
  'jdbc:sqlserver://db;user=app;password=«{a;b}»;encrypt=true',
  'jdbc:oracle:thin:app/«s3cret»@db:1521/shop',
  'https://files.example.org/a?sv=1&sig=«abc%3D»',
  'Server=db;User Id=app;Password=«two words»;Encrypt=true',
  'AccountName=a;AccountKey=«abc/+==»;EndpointSuffix=example.org',
  "host=db password=«'two words'» dbname=shop",
  'app:«p@ss»@tcp(db:3306)/shop',
  'app:«s3cret»@db:3306/shop',
  '{"user": "app", "password": "«two words»"}',
  'redis-server --requirepass «s3cret» --port 1',
  'command: ["redis-server", "--requirepass", «"s3cret"»]',
  'redis-cli -h cache -a «s3cret» ping | grep -a PONG',
  'test: ["CMD", "valkey-cli", "-a", «"two words"», "ping"]',
  '/usr/bin/mysqladmin ping -uroot -p«s3cret» --silent',
  'test: ["CMD", "mariadb", "-p«s3cret»", "-e", "select 1"]',
  "mysql -p«'two words'»",
  'sqlcmd -U sa -P «s3cret»',
  '-Dspring.datasource.password=«s3cret» -Xmx1g',
  '+      POSTGRES_PASSWORD: «a&b;c»\n-      - DATABASE_URL=postgres://app:«s3cret»@db/shop\n',
];

test('the password of each kind of URL and connection string is hidden, and nothing else', () => {
  for (const marked of withPasswords)
    assert.equal(withoutCredentials(marked.replaceAll(/[«»]/g, '')), marked.replaceAll(/«[^«»]*»/g, '(hidden)'));
});

test('a text without a password stays as it is', () => {
  const texts = [
    'postgres://app@db:5432/shop',
    'postgres://app:${DB_PASSWORD}@db/shop',
    'POSTGRES_PASSWORD: ${DB_PASSWORD}',
    'POSTGRES_PASSWORD_FILE=/run/secrets/db',
    'https://example.org:8443/users/a@b.org',
    'https://example.org/@ada:matrix.org',
    'ssh://git@example.org:22/a.git',
    'git@example.org:ada/a.git',
    'mailto:ada@example.org',
    `web:1@sha256:${'0a'.repeat(32)}`,
    'invalid password: too short',
    'ls -a /data && mkdir -pv /data',
    'mysql -p shop',
    '["mysql", "-p", "shop"]',
    'mysqladmin ping -p$$MYSQL_ROOT_PASSWORD',
    'redis-cli -p 6379 ping; ls -a /data',
  ];
  for (const text of texts) assert.equal(withoutCredentials(text), text);
});

test('a record loses the passwords of its variables and commands, under any name', () => {
  const run = {
    env: { ADMIN_KEY: 'a', UPSTREAM: 'amqp://app:b@queue', MODE: 'demo' },
    args: ['--requirepass', 'c', '--no-password', '--url=http://app:d@web'],
  };
  assert.deepEqual(withoutPasswords({ run }).run, {
    env: { ADMIN_KEY: '(hidden)', UPSTREAM: 'amqp://app:(hidden)@queue', MODE: 'demo' },
    args: ['--requirepass', '(hidden)', '--no-password', '--url=http://app:(hidden)@web'],
  });
  assert.equal(withoutPasswords('a', '$.run.env["db.password"]'), '(hidden)');
});

test('a short option in a list hides a password only for its client', () => {
  const shown = (command: string): string => withoutPasswords(command.split(' ')).join(' ');
  assert.equal(shown('CMD redis-cli -p 6379 -a s3cret ping'), 'CMD redis-cli -p 6379 -a (hidden) ping');
  assert.equal(shown('/usr/bin/mysqladmin -ps3cret ping'), '/usr/bin/mysqladmin (hidden) ping');
  assert.equal(shown('ls -a data -pv'), 'ls -a data -pv');
});
