// Lets scenarios check the sentences of the catalog of reasons, and also run with REWORD=1.
import { isReworded } from '#testing/programs.ts';
import { rewordedSentence } from '#model/testing/reworded-row.ts';

/** The pattern of a sentence; with REWORD=1, that of any random one. Check the code of the reason separately. */
export const worded = (pattern: RegExp): RegExp => (isReworded ? rewordedSentence : pattern);
