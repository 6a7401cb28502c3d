// Loaded into the real programs by slow-input.real.test.ts.
import { poisonRecords } from '#loop/testing/poison.ts';

poisonRecords();
