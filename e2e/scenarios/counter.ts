// A container whose output `checkNumbers` can check.
import { benchImage } from '#testing/images.ts';
import { type Manifest, serviceOf } from './support.ts';

/** Prints a thousand numbers a second for some seconds, then fewer, and a last line when it ends. */
const counting = `
/busybox httpd -p 8080 -h /www
n=0
trap 'is_ending=1' TERM
while [ -z "$is_ending" ]; do
  for _ in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25; do echo "$$ $n"; n=$((n + 1)); done
  /busybox usleep $((n < 5000 ? 20000 : 500000))
done
echo "$$ $n end"`;

/** Returns the service `counter`. Another version replaces its instances. */
export function counterOf(version: number, fields: Manifest = {}): Manifest {
  const run = {
    image: benchImage,
    command: ['/busybox', 'sh', '-c', counting],
    env: { VERSION: String(version) },
    stop_timeout_s: 300,
  };
  return serviceOf('counter', { drain_s: 1, ...fields }, run);
}
