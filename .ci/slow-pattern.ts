// Decides whether some text makes a regular expression slower than linear. scslre tries texts that repeat one
// character. This adds texts that repeat a word, as `error error error …` does for /error .* found/.
import { type AST, RegExpParser, visitRegExpAST } from '@eslint-community/regexpp';
import { Chars, getConsumedChars, isPotentiallyEmpty, type ReadonlyFlags } from 'regexp-ast-analysis';
import { analyse, type Report } from 'scslre';

type CharSet = ReturnType<typeof Chars.all>;

/** Returns why a pattern is slow, and what to do; undefined if it is linear. */
export function whySlow(source: string, flags: string): string | undefined {
  const parser = new RegExpParser();
  const parsedFlags = parser.parseFlags(flags);
  const parsed = { pattern: parser.parsePattern(source, 0, source.length, parsedFlags), flags: parsedFlags };
  const [report] = analyse(parsed, { maxReports: 1 }).reports;
  if (report) return describeReport(report);

  const loops: AST.Quantifier[] = [];
  visitRegExpAST(parsed.pattern, { onQuantifierEnter: (quantifier) => loops.push(quantifier) });
  const slow = loops.find((loop) => readsAgain(loop, parsed.flags));
  return slow && `${slow.raw} also matches what precedes it, and reads each repetition again. ${advice}`;
}

const advice = 'Anchor the pattern, exclude a character, limit the count, or use the methods of strings';

function describeReport(report: Report): string {
  const repeated = JSON.stringify(report.character.pick);
  if (report.type === 'Move') return `${report.quant.raw} reads a run of ${repeated} from each position. ${advice}`;
  const [first, second] =
    report.type === 'Trade' ? [report.startQuant, report.endQuant] : [report.quant, report.parentQuant];
  return `${first.raw} and ${second.raw} both match a run of ${repeated}. ${advice}`;
}

const isLoop = (element: AST.Element): element is AST.Quantifier =>
  element.type === 'Quantifier' && element.max === Infinity;

/** Returns the elements before and after an element, up to the ends of the pattern; the nearest first. */
function surroundingsOf(element: AST.Element): { before: AST.Element[]; after: AST.Element[] } {
  const { parent } = element;
  if (parent.type === 'Quantifier') return surroundingsOf(parent);
  if (parent.type !== 'Alternative') return { before: [], after: [] };
  const at = parent.elements.indexOf(element);
  const outer = parent.parent.type === 'Pattern' ? { before: [], after: [] } : surroundingsOf(parent.parent);
  return {
    before: [...parent.elements.slice(0, at).reverse(), ...outer.before],
    after: [...parent.elements.slice(at + 1), ...outer.after],
  };
}

/**
 * Checks whether the engine can enter a loop over characters at many positions of one text, read to its end each time,
 * and then fail. The search for the start of a match, or an earlier loop, chooses these positions.
 */
function readsAgain(loop: AST.Quantifier, flags: ReadonlyFlags): boolean {
  if (!isLoop(loop) || !loop.element.type.startsWith('Character')) return false;
  const { chars } = getConsumedChars(loop, flags);
  const { after, before } = surroundingsOf(loop);
  if (!canFail(after, chars, flags)) return false;

  for (const [at, element] of before.entries()) {
    const between = before.slice(0, at);
    const shared = loopsIn(element).map((earlier) => getConsumedChars(earlier, flags).chars.intersect(chars));
    if (shared.some((both) => !both.isEmpty && between.every((other) => matchesWithin(other, both, flags))))
      return true;
  }
  return !flags.sticky && before.every((element) => matchesWithin(element, chars, flags));
}

/** Returns the loops over characters with which an element can end. */
function loopsIn(element: AST.Element | undefined): AST.Quantifier[] {
  if (element?.type === 'Group' || element?.type === 'CapturingGroup')
    return element.alternatives.flatMap(({ elements }) => loopsIn(elements.at(-1)));
  if (element?.type !== 'Quantifier') return [];
  return isLoop(element) && element.element.type.startsWith('Character') ? [element] : loopsIn(element.element);
}

/** Checks whether the rest of a pattern can fail after a loop has read all of its characters. */
function canFail(rest: AST.Element[], chars: CharSet, flags: ReadonlyFlags): boolean {
  const stops = flags.multiline ? Chars.lineTerminator(flags) : Chars.empty(flags);
  const reachesEnd = chars.union(stops).isAll;
  const isEnd = (element: AST.Element): boolean => element.type === 'Assertion' && element.kind === 'end';
  return rest.some((element) => !isPotentiallyEmpty(element, flags) && !(reachesEnd && isEnd(element)));
}

/** Checks whether an element can match in the middle of a text that has only these characters. */
function matchesWithin(element: AST.Element, chars: CharSet, flags: ReadonlyFlags): boolean {
  switch (element.type) {
    case 'Assertion':
      return holdsWithin(element, chars, flags);
    case 'Backreference':
      return true;
    case 'Quantifier':
      return element.min === 0 || matchesWithin(element.element, chars, flags);
    case 'Group':
    case 'CapturingGroup':
      return element.alternatives.some(({ elements }) => elements.every((part) => matchesWithin(part, chars, flags)));
    default:
      return !getConsumedChars(element, flags).chars.isDisjointWith(chars);
  }
}

function holdsWithin(assertion: AST.Assertion, chars: CharSet, flags: ReadonlyFlags): boolean {
  switch (assertion.kind) {
    case 'start':
    case 'end':
      return flags.multiline === true && !chars.isDisjointWith(Chars.lineTerminator(flags));
    case 'word':
      return assertion.negate || !(chars.isSubsetOf(Chars.word(flags)) || chars.isDisjointWith(Chars.word(flags)));
    default:
      if (!assertion.negate)
        return assertion.alternatives.some(({ elements }) =>
          elements.every((part) => matchesWithin(part, chars, flags)),
        );
      // As in /(?<!-)-+$/.
      return !assertion.alternatives.some(
        ({ elements: [only, second] }) => only && !second && chars.isSubsetOf(getConsumedChars(only, flags).chars),
      );
  }
}
