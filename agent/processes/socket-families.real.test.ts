// The filter for kernels whose Landlock cannot close abstract sockets, around real programs.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { limitSockets } from './socket-families.ts';

async function printed(hasScopes: boolean, ...command: string[]): Promise<string> {
  const filter = ['perl', '-e', limitSockets(hasScopes ? '1' : '0'), '-e', 'exec @ARGV', '--'];
  return (await promisify(execFile)('setpriv', ['--no-new-privs', ...filter, ...command])).stdout;
}

/** Prints each way that works. Except for streams, a socket of its own replaces that of the machine. */
const attempts = String.raw`use Socket; $SIG{PIPE} = 'IGNORE';
  my $listener = pack('S', AF_UNIX) . "\0$ARGV[0]";
  socket(my $plain, AF_UNIX, SOCK_STREAM, 0);
  print "socket\n" if connect($plain, $listener);
  for (['stream', SOCK_STREAM], ['packets', SOCK_SEQPACKET], ['datagrams', SOCK_DGRAM], ['raw', SOCK_RAW]) {
    my ($name, $type) = @$_;
    socketpair(my $one, my $other, AF_UNIX, $type, 0) or next;
    socketpair(my $target, my $peer, AF_UNIX, $type, 0);
    print "pair of $name\n";
    my $address = pack_sockaddr_un("\0$ARGV[0]-$name");
    bind($target, $address);
    close $peer;
    send($target, 'x', 0);
    print "$name listens\n" if listen($target, 1);
    close $other;
    send($one, 'x', 0);
    print "$name sends\n" if send($one, 'x', 0, $address);
    print "$name connects\n" if connect($one, $type == SOCK_STREAM ? $listener : $address);
  }`;

test('without scopes of Landlock, a process neither reaches an abstract socket nor listens at one, also not with a pair', async (t) => {
  const name = randomUUID();
  const server = createServer((socket) => socket.destroy()).listen(`\0${name}`);
  t.after(() => server.close());
  await once(server, 'listening');
  assert.match(await printed(true, 'perl', '-e', attempts, name), /^socket$.*^datagrams sends$.*^raw connects$/ms);
  assert.equal(await printed(false, 'perl', '-e', attempts, name), 'pair of stream\npair of packets\n');
});

test('without unix sockets, Node.js, a shell and Perl start children and find users', async () => {
  const script = `perl -e 'print scalar(getpwuid 0), qx(echo)' | cat`;
  const program = `process.stdout.write(require('node:child_process').execSync(${JSON.stringify(script)}))`;
  assert.equal(await printed(false, process.execPath, '-e', program), 'root\n');
});

test("a process has none of the kernel's keyrings", async () => {
  const addKey = process.arch === 'x64' ? 248 : 217;
  const script = `for (${addKey} .. ${addKey + 2}) { syscall($_, 0, 0, 0, 0, 0); print $!{ENOSYS} ? 'missing ' : 'present ' }`;
  assert.equal((await promisify(execFile)('perl', ['-e', script])).stdout, 'present present present ');
  assert.equal(await printed(true, 'perl', '-e', script), 'missing missing missing ');
});
