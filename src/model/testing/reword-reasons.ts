// Loaded first (`node --import`), it replaces every sentence of the catalog of reasons in this process by random words.
import { registerHooks } from 'node:module';

const reworded = new URL('reworded-row.ts', import.meta.url).href;
const original = import.meta.resolve('#model/core/reason-row.ts');

registerHooks({
  resolve: (specifier, context, next) => {
    const found = next(specifier, context);
    return found.url === original && context.parentURL !== reworded ? { ...found, url: reworded } : found;
  },
});
