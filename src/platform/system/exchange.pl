# exchange.pl NUMBER PATH PATH: exchanges two entries with renameat2, which has this number on the machine.
# The paths are in hex, because an argument from Node.js must be UTF-8.
my ($renameat2, @hex) = @ARGV;
my ($first, $second) = map { pack('H*', $_) } @hex;
my ($AT_FDCWD, $RENAME_EXCHANGE) = (-100, 2);

syscall($renameat2, $AT_FDCWD, $first, $AT_FDCWD, $second, $RENAME_EXCHANGE) == 0 or die "$!\n";
