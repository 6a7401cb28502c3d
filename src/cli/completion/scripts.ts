// Completion scripts. They send the words before the cursor to the hidden command __complete, which prints one
// `WORD<tab>HELP` for each line, or `:files` or `:directories`. No script evaluates these words.
import { embed } from '#model/core/embed.ts';

export const scripts: Readonly<Record<string, string>> = {
  bash: `${embed(import.meta, './completion.bash')}\n`,
  zsh: `${embed(import.meta, './completion.zsh')}\n`,
  fish: `${embed(import.meta, './completion.fish')}\n`,
};
