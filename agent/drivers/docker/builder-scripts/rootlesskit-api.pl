# Answers each request on $HOME/api.sock as RootlessKit does without a port driver. Exits once a child listens there.
use IO::Socket::UNIX;

my $info = qq(HTTP/1.0 200 OK\r\n\r\n{"networkDriver": {"driver": "host"}, "portDriver": {"driver": "none"}});
my $api = IO::Socket::UNIX->new(Local => "$ENV{HOME}/api.sock", Listen => 8) or die $!;
$SIG{PIPE} = 'IGNORE';
fork and exit;

while (my $caller = $api->accept) {
  sysread $caller, my $request, 8192;
  print $caller $info;
  close $caller;
}
