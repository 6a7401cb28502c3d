// fast-check with the seed of the tests. If a new seed fails, add its counterexample to the `examples` of that
// property.
// oxlint-disable-next-line no-restricted-imports -- the only place
import * as fc from 'fast-check';
import { seed } from './seed.ts';

fc.configureGlobal({ seed });

export default fc;
