# launcher.pl FAILURE_CODE PREFIX MODULE NAME DIGEST NETWORK COUNT [SOURCE TARGET ACCESS]… [ARGUMENT]… INODES
# Runs a module with wasmer, and with COUNT directories. The environment variables with PREFIX become those of the
# module. It writes a package for wasmer, because only the manifest of a package can have variables.
# NETWORK has wasmer's rules for sockets. If it is empty, the module gets none.
my ($failure_code, $prefix) = splice @ARGV, 0, 2;
sub fail { print STDERR "$_[0]\n"; exit $failure_code }
sub quoted { '"' . $_[0] =~ s/[\0-\x1f\x7f"\\]/sprintf('\u%04x', ord $&)/ger . '"' }
my ($module, $name, $digest, $network, $count) = splice @ARGV, 0, 5;
my @inodes = split ' ', pop @ARGV;
my $private = $ENV{COPIES};
mkdir $private, 0700 and mkdir "$private/package" and chdir "$private/package" or fail "could not create $private: $!";

-f $module && -r _ or fail "could not read the module $module. Install it on the node, and let all users read it";
system('cp', '--', $module, 'module.wasm') == 0 or fail "could not copy the module $module";
my ($found) = qx(sha256sum module.wasm) =~ /^(\w+)/;
"sha256:$found" eq $digest or fail "refused the module $module: its digest is sha256:$found, and run.digest is $digest. Replace the file, or correct run.digest";

my @env = map { /^\Q$prefix\E(.*)/s ? quoted("$1=$ENV{$_}") : () } sort keys %ENV;
open my $manifest, '>', 'wasmer.toml';
print $manifest qq([[module]]\nname = "module"\nsource = "module.wasm"\n[[command]]\nname = "$name"\nmodule = "module"\nrunner = "wasi"\n),
  '[command.annotations.wasi]', "\nenv = [", join(',', @env), "]\n";
close $manifest or fail "could not pass the environment variables to the module: $!";

my (@volumes, @directories);
for my $at (1 .. $count) {
  my ($source, $target, $access) = splice @ARGV, 0, 3;
  my $place = "$private/volume-$at";
  my $O_PATH = 010000000;
  sysopen $directories[$at], $source, $O_PATH and -d $directories[$at]
    or fail "could not start the module: $source is not a directory. Name its directory in run.volumes";
  # The directories of secrets follow the volumes, and belong to the agent.
  $at > @inodes or $inodes[$at - 1] eq sprintf '%u:%u', stat _
    or fail "could not start the module: $source was replaced during the start. Check the apps that can write to its parent";
  my $held = "/proc/$$/fd/" . fileno $directories[$at];
  # wasmer has no read-only volumes.
  if ($access eq 'read') {
    system('cp', '-R', '--preserve=timestamps', '--', "$held/.", $place) == 0
      and system('find', $place, qw(-type d -exec chmod 500 {} + -o -type f -exec chmod 600 {} +)) == 0
      or fail "could not copy the read-only directory $source into memory. Let the user of the job read all its files";
  } else {
    symlink $held, $place;
  }
  push @volumes, "--volume=$place:$target";
}

$ENV{HOME} = $private;
# Whatever its rules, wasmer fetches each URL that a module names as a package. No proxy can listen at this port.
$ENV{ALL_PROXY} = 'http://127.0.0.1:0';
my @network = $network ? "--net=$network" : ();
open my $output, '-|', 'sh', '-c', 'exec "$@" 2>&1', 'sh',
  $ENV{RUNTIME}, 'run', '--quiet', '--disable-cache', @network, @volumes, "$private/package", '--', @ARGV
  or fail "could not start wasmer: $!";
$| = 1;
my ($seen, $has_crashed) = ('');
while (sysread $output, my $more, 65536) {
  print $more;
  $seen = substr($seen, -256) . $more;
  $has_crashed ||= $seen =~ /^thread '[Tt]okio.* panicked at /m;
}
close $output;
# After a crash of the module's thread, wasmer exits with 0, or now and then with a segmentation fault.
fail 'wasmer has crashed before the module was done' if $has_crashed && !($? >> 8);
exit($? & 127 ? 128 + ($? & 127) : $? >> 8);
