// Checks and evaluates constraints in CEL. A comparison of a label is an expression too, with the label and its values
// as variables.
// Guarantees: never throws. The expressions of a service take at most `maxSteps` for a node, whatever the node's
// record contains.
// Only the controller and the CLI may import this module: the library would enlarge the other programs.
import { type ASTNode, Environment, ParseError, type ParseResult } from '@marcbachmann/cel-js';
import { oncePer } from '#model/core/once-per.ts';
import { type Constraint, constraintsOf, nodeIdLabel, parseConstraint } from './constraints.ts';
import type { Node, Service } from '#model/core/generated.ts';
import { type Problem, show } from '#model/core/problem.ts';

/** Whether a node meets a constraint. If the expression fails, for example at a missing label, that is unknown. */
export type Verdict = boolean | { problem: string };

/** A constraint that is ready to run. */
export type NodeTest = (node: Node) => Verdict;

class Capacity {
  cpu_millicores: bigint | undefined;
  memory_bytes: bigint | undefined;

  constructor({ cpu_millicores: cpu, memory_bytes: memory }: Node['capacity'] = {}) {
    this.cpu_millicores = cpu === undefined ? undefined : BigInt(cpu);
    this.memory_bytes = memory === undefined ? undefined : BigInt(memory);
  }
}

/** The variable `node`. The library recognizes its types by their classes. */
class Machine {
  id: string;
  labels: Map<string, string>;
  roles: string[];
  capacity: Capacity;

  constructor({ arch, capacity, devices, hostname, labels = {}, node_id: id, roles = [], system }: Node) {
    this.id = id;
    this.labels = new Map(Object.entries(labels));
    this.roles = roles;
    this.capacity = new Capacity(capacity);
    Object.assign(this, { arch, devices, hostname, system });
  }
}

const texts = {
  id: 'string',
  hostname: 'string',
  arch: 'string',
  system: 'string',
  roles: 'list<string>',
  devices: 'list<string>',
};
const environment = new Environment()
  .registerType('Capacity', { ctor: Capacity, fields: { cpu_millicores: 'int', memory_bytes: 'int' } })
  .registerType('Node', { ctor: Machine, fields: { ...texts, labels: 'map<string, string>', capacity: 'Capacity' } })
  .registerVariable('node', 'Node');
const comparisons = environment.clone().registerVariable('label', 'string').registerVariable('values', 'list<string>');
const isListed = { id: 'node.id in values', label: 'label in node.labels && node.labels[label] in values' };
const labelPrograms = { id: comparisons.parse(isListed.id), label: comparisons.parse(isListed.label) };

// ---------------------------------------------------------------- what is allowed, and its cost

/** For all expressions of a service together. A step is about one operator. */
const maxSteps = 3000;
/** The schema of a node allows no more labels, roles or devices. */
const maxEntries = 64;
/** For an operation that reads a whole text. */
const slowSteps = 40;
/** For one that may fail: an error takes long to create, and `||` and loops continue after it. */
const failingSteps = 100;
/** The fields that each node has. */
const certainFields = ['id', 'labels', 'roles', 'capacity'];

/** `matches` is missing because one call can take seconds; others because their results can grow. */
const functionSteps: ReadonlyMap<string, number> = new Map(
  Object.entries({
    startsWith: 2,
    endsWith: 2,
    contains: slowSteps,
    size: slowSteps,
    int: failingSteps,
    double: failingSteps,
  }),
);
const macros = ['has', 'exists', 'all', 'exists_one'];
const plainTypes = ['bool', 'int', 'double', 'string'];

function refuse(ast: ASTNode, message: string): never {
  throw new ParseError(message, ast);
}

/** Returns the type that the CEL library noted in a part of a checked expression. */
function typeOf(ast: ASTNode): string {
  return (ast as { checkedType?: { name: string } }).checkedType?.name ?? '';
}

/** Checks whether a part of an expression is a map. The labels are the only one. */
function isMap(ast: ASTNode): boolean {
  return typeOf(ast).startsWith('map');
}

function variableIn(ast: ASTNode | undefined): string | undefined {
  return ast?.op === 'id' ? ast.args : undefined;
}

/**
 * Estimates the worst-case cost of a type-checked CEL expression, in steps. Throws for a forbidden part.
 * `labelLoopVariable`: the variable of an enclosing loop over the labels; a lookup by it cannot fail, so it is cheap.
 */
function stepsOf(ast: ASTNode, labelLoopVariable?: string): number {
  switch (ast.op) {
    case 'value':
    case 'id':
      return 1;
    case '.':
      return (
        stepsOf(ast.args[0], labelLoopVariable) +
        (!isMap(ast.args[0]) && certainFields.includes(ast.args[1]) ? 1 : failingSteps)
      );
    case '[]':
      return (
        stepsOf(ast.args[0], labelLoopVariable) +
        plainSteps([ast.args[1]], labelLoopVariable) +
        (isMap(ast.args[0]) && variableIn(ast.args[1]) === (labelLoopVariable ?? '') ? 2 : failingSteps)
      );
    case 'list':
      return plainSteps(ast.args, labelLoopVariable);
    case 'in':
      return (
        plainSteps([ast.args[0]], labelLoopVariable) +
        stepsOf(ast.args[1], labelLoopVariable) +
        (isMap(ast.args[1]) ? 1 : entriesOf(ast.args[1]))
      );
    case '!_':
    case '-_':
      return 1 + plainSteps([ast.args], labelLoopVariable);
    case '+':
    case '-':
    case '*':
    case '/':
    case '%':
      return typeOf(ast) === 'string'
        ? refuse(ast, 'texts cannot be joined')
        : failingSteps + plainSteps(ast.args, labelLoopVariable);
    case 'call':
      return callSteps(ast, ast.args[0], ast.args[1], labelLoopVariable);
    case 'rcall':
      return callSteps(ast, ast.args[0], [ast.args[1], ...ast.args[2]], labelLoopVariable);
    case 'map':
    case '.?':
    case '[?]':
      return refuse(ast, 'maps and optional values are not allowed');
    default:
      return 1 + plainSteps(ast.args, labelLoopVariable);
  }
}

/**
 * Returns the total cost of operands, in steps. Throws unless each is a text, a number or a bool, so that an expression
 * cannot build large lists.
 */
function plainSteps(parts: readonly ASTNode[], labelLoopVariable: string | undefined): number {
  const other = parts.find((part) => !plainTypes.includes(typeOf(part)));
  if (other) refuse(other, `a text, a number or a bool is needed here; found ${typeOf(other)}`);
  return parts.reduce((sum, part) => sum + stepsOf(part, labelLoopVariable), 0);
}

/** Returns how many entries a list or a map can have at most. */
function entriesOf(ast: ASTNode): number {
  return ast.op === 'list' ? ast.args.length : maxEntries;
}

/** Returns the cost of a call in an expression, in steps. Throws for a function that is not allowed. */
function callSteps(
  ast: ASTNode,
  name: string,
  args: readonly ASTNode[],
  labelLoopVariable: string | undefined,
): number {
  const functionCost = functionSteps.get(name);
  if (functionCost !== undefined)
    return args.reduce((sum, part) => sum + stepsOf(part, labelLoopVariable), functionCost);
  const [subject, variable, predicate] = args;
  if (!subject || !macros.includes(name))
    return refuse(ast, `${name} is not allowed; use ${[...macros, ...functionSteps.keys()].join(', ')}`);
  // A loop, such as `list.exists(variable, predicate)`, evaluates its predicate for each entry.
  if (predicate)
    return (
      stepsOf(subject, labelLoopVariable) +
      entriesOf(subject) * (2 + plainSteps([predicate], isMap(subject) ? variableIn(variable) : undefined))
    );
  // The library does not check the argument of `has`, so a typo would just be false.
  const isLabel = /^node\.labels\.\w+$/.test(subject.input.slice(subject.start, subject.end));
  return isLabel ? 3 : refuse(subject, 'has needs a label, as in has(node.labels.zone)');
}

type Compiled = { program: ParseResult; steps: number } | { problem: string };

/** Parses and checks an expression. Returns its program and its cost, or its first error. */
function compile(source: string): Compiled {
  try {
    const program = environment.parse(source);
    const { error, type } = program.check();
    if (error) throw error;
    if (type !== 'bool') refuse(program.ast, `the result must be true or false; found ${type}`);
    return { program, steps: stepsOf(program.ast) };
  } catch (thrown) {
    const { range, summary = String(thrown) } = thrown as Partial<ParseError>;
    const at = Math.min(range?.start ?? source.length, source.length);
    return {
      problem: `has an error at character ${at + 1}${at < source.length ? `, ${show(source.slice(at, at + 20))}` : ''}: ${summary}`,
    };
  }
}

/** Finds the problems in the placement expressions of an otherwise valid service. */
export function expressionProblems(service: Pick<Service, 'placement'>): Problem[] {
  let totalSteps = 0;
  return constraintsOf(service).flatMap(({ path, text }) => {
    const constraint = parseConstraint(text);
    if (constraint?.form !== 'expression' || totalSteps > maxSteps) return [];
    const compiled = compile(constraint.source);
    totalSteps += 'steps' in compiled ? compiled.steps : 0;
    const costly = `costs too much: the expressions of the service may take ${totalSteps} steps for a node, and ${maxSteps} are allowed; use fewer loops`;
    const message = 'problem' in compiled ? compiled.problem : totalSteps > maxSteps ? costly : undefined;
    return message === undefined ? [] : [{ path, found: show(text), rule: 'expression', message }];
  });
}

// ---------------------------------------------------------------- evaluation

const machineOf = oncePer((record: Node) => new Machine(record));

/** Evaluates an expression for a node. An error is returned as a problem. */
function run(program: ParseResult, record: Node, more?: { label: string; values: string[] }): Verdict {
  const node = machineOf(record);
  // A stack would take ten times as long as the rest of an error.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return program({ node, ...more }) === true;
  } catch (thrown) {
    return { problem: ((thrown as Partial<ParseError>).summary ?? String(thrown)).slice(0, 200) };
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** By their sources: many services have the same expression. */
const tests = new Map<string, NodeTest>();
const maxTests = 1000;

/** Compiles a label comparison or an expression into a function that tests a node. Expressions are cached. */
export function nodeTestOf(constraint: Exclude<Constraint, { form: 'affinity' }>): NodeTest {
  if (constraint.form === 'label') {
    const { isNegated, label, values } = constraint;
    const program = labelPrograms[label === nodeIdLabel ? 'id' : 'label'];
    const variables = { label, values };
    return (node) => {
      const verdict = run(program, node, variables);
      return typeof verdict === 'boolean' ? verdict !== isNegated : verdict;
    };
  }
  const test = tests.get(constraint.source) ?? expressionTestOf(constraint.source);
  if (tests.size >= maxTests) tests.clear();
  tests.set(constraint.source, test);
  return test;
}

/**
 * Compiles an expression into a node test. It caches the result for each node record, because a waiting service is
 * planned repeatedly.
 */
function expressionTestOf(source: string): NodeTest {
  const compiled = compile(source);
  if ('problem' in compiled) return () => compiled;
  if (compiled.steps > maxSteps) return () => ({ problem: 'it costs too much' });
  return oncePer((node: Node) => run(compiled.program, node));
}
