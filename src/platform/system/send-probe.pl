# send-probe.pl ADDRESS PORT SECONDS: starts a TCP connection, waits at most so long, and prints its source port.
# Perl starts in a tenth of the time that Node.js needs.
use Socket;

my ($address, $port, $seconds) = @ARGV;

socket(my $socket, AF_INET, SOCK_STREAM, 0) or die "$!\n";
bind($socket, pack_sockaddr_in(0, INADDR_ANY)) or die "$!\n";
print((unpack_sockaddr_in(getsockname($socket)))[0]);

$SIG{ALRM} = sub {};
alarm $seconds;
connect($socket, pack_sockaddr_in($port, inet_aton($address)));
