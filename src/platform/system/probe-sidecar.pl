# probe-sidecar.pl ADDRESS NAME SECONDS: asks the DNS server at ADDRESS for NAME over UDP, and connects to it over TCP.
# Prints `udp` and `tcp`, each if it has succeeded within so many seconds.
use Socket;

my ($address, $name, $seconds) = @ARGV;
my $server = pack_sockaddr_in(53, inet_aton($address));
my $query = pack('n6 (C/a)*', 1, 0, 1, 0, 0, 0, split(/\./, $name)) . pack('x n2', 1, 1);

socket(my $udp, AF_INET, SOCK_DGRAM, 0) or die "$!\n";
socket(my $tcp, AF_INET, SOCK_STREAM, 0) or die "$!\n";
$SIG{ALRM} = sub {};

alarm $seconds;
print "udp\n" if connect($udp, $server) and send($udp, $query, 0) and defined recv($udp, my $response, 512, 0);

alarm $seconds;
print "tcp\n" if connect($tcp, $server);
