#!/usr/bin/perl
# Starts Chromium without netlink sockets for routes. With them, it cancels all requests whenever a container gets a
# network interface.
use strict;
use POSIX qw(uname);

my %calls = (x86_64 => [41, 317, 157], aarch64 => [198, 277, 167]);
my ($socket, $seccomp, $prctl) = @{ $calls{ (uname)[4] } };
my $filter = pack '(SCCL)*', (
  0x20, 0, 0, 0,  0x15, 0, 5, $socket,
  0x20, 0, 0, 16, 0x15, 0, 3, 16,  # AF_NETLINK
  0x20, 0, 0, 32, 0x15, 0, 1, 0,   # NETLINK_ROUTE
  0x06, 0, 0, 0x50061,             # EAFNOSUPPORT
  0x06, 0, 0, 0x7fff0000,          # allow
);
syscall($prctl, 38, 1, 0, 0, 0);  # PR_SET_NO_NEW_PRIVS
syscall($seccomp, 1, 4, pack('S x6 P', length($filter) / 8, $filter)) == 0 or die "could not install the filter: $!\n";
exec '/usr/bin/chromium', @ARGV or die "could not start Chromium: $!\n";
