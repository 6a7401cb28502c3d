// The text of a call in the details of a reason, which have only texts and numbers.

interface Call {
  source: string;
  target: string;
}

const separator = ' to ';

export const callText = ({ source, target }: Call): string => `${source}${separator}${target}`;

/** Parses a result of `callText`. A node may report any other text, which then names no service. */
export function parseCall(text: string): Call {
  const [source = '', target = ''] = text.split(separator);
  return { source, target };
}
