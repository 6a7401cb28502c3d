// Reads DNS queries and writes answers. The codec is dns-packet.
// Guarantees: a message of any content costs little, as only its question is decoded. An answer repeats the question
// byte by byte, as clients compare it, upper and lower case included (draft-vixie-dnsext-dns0x20).
import { type Answer, AUTHORITATIVE_ANSWER, decode, encode, RECURSION_AVAILABLE, RECURSION_DESIRED } from 'dns-packet';

export interface Query {
  /** The whole message. */
  packet: Buffer;
  /** Its question as bytes. */
  question: Buffer;
  name: string;
  type: string;
  hasEdns: boolean;
}

export const rcodes = { noError: 0, malformed: 1, failed: 2, noSuchName: 3, notImplemented: 4, refused: 5 } as const;
export type Rcode = (typeof rcodes)[keyof typeof rcodes];

const headerBytes = 12;
/** A query has one question, and perhaps EDNS options or a signature. */
export const maxQueryBytes = 4096;
/** Start of a record with EDNS options, which clients send before a signature: the empty name, and type OPT. */
const ednsStart = Buffer.from([0, 0, 41]);
/** Size of answers that pass every network without fragments. */
const ednsBytes = 1232;

const isResponse = (packet: Buffer): boolean => packet.readUInt16BE(2) >> 15 === 1;
const opcodeOf = (packet: Buffer): number => (packet.readUInt16BE(2) >> 11) & 0xf;
export const rcodeOf = (packet: Buffer): number => packet.readUInt16BE(2) & 0xf;

/**
 * Parses the question of a DNS query. Returns a DNS error code if the query is unsupported or malformed, and undefined
 * for a packet that must get no response.
 */
export function parseQuery(packet: Buffer): Query | Rcode | undefined {
  // An answer to an answer could continue forever.
  if (packet.length < headerBytes || isResponse(packet)) return undefined;
  if (opcodeOf(packet) !== 0) return rcodes.notImplemented;
  const [questions, answers, authorities] = [4, 6, 8].map((at) => packet.readUInt16BE(at));
  const end = endOfQuestion(packet);
  if (packet.length > maxQueryBytes || questions !== 1 || answers !== 0 || authorities !== 0 || end === undefined)
    return rcodes.malformed;
  try {
    // Some kinds of additional records take milliseconds to decode.
    const questionOnly = Buffer.from(packet.subarray(0, end));
    const additionalCountAt = 10;
    questionOnly.writeUInt16BE(0, additionalCountAt);
    const { questions: [question] = [] } = decode(questionOnly);
    if (!question) return rcodes.malformed;
    const hasEdns = packet.subarray(end, end + ednsStart.length).equals(ednsStart);
    return { packet, question: packet.subarray(headerBytes, end), name: question.name, type: question.type, hasEdns };
  } catch {
    return rcodes.malformed;
  }
}

/**
 * Returns the offset after the question; undefined if its name is truncated, or compressed, which no question needs.
 */
function endOfQuestion(packet: Buffer): number | undefined {
  let at = headerBytes;
  for (let length = packet[at]; length !== 0; length = packet[at]) {
    if (length === undefined || length > 63) return undefined;
    at += length + 1;
  }
  // The name's final zero, and two bytes each for type and class.
  return at + 5;
}

/** Returns an error response that consists of a header only, so that it also works for a query that can't be parsed. */
export function refusal(packet: Buffer, rcode: Rcode): Buffer {
  const header = Buffer.alloc(headerBytes);
  packet.copy(header, 0, 0, 4);
  // 0x8000 marks a response. 0x7900 keeps the query's opcode and its flag "recursion desired".
  header.writeUInt16BE(0x8000 | (packet.readUInt16BE(2) & 0x7900) | rcode, 2);
  return header;
}

/**
 * Encodes this server's own response to a query, which is authoritative unless it is a SERVFAIL. The question is copied
 * byte by byte, as clients compare it, including its case.
 */
export function answerTo(
  query: Query,
  rcode: Rcode,
  records: { answers?: Answer[]; authorities?: Answer[] } = {},
): Buffer {
  const recursionDesired = query.packet.readUInt16BE(2) & RECURSION_DESIRED;
  const isAuthoritative = rcode !== rcodes.failed;
  const encoded = encode({
    type: 'response',
    id: query.packet.readUInt16BE(0),
    flags: recursionDesired | RECURSION_AVAILABLE | (isAuthoritative ? AUTHORITATIVE_ANSWER : 0) | rcode,
    ...records,
    additionals: query.hasEdns ? [edns] : [],
  });
  const questionCountAt = 4;
  encoded.writeUInt16BE(1, questionCountAt);
  return Buffer.concat([encoded.subarray(0, headerBytes), query.question, encoded.subarray(headerBytes)]);
}

const edns: Answer = {
  type: 'OPT',
  name: '.',
  udpPayloadSize: ednsBytes,
  extendedRcode: 0,
  ednsVersion: 0,
  flags: 0,
  flag_do: false,
  options: [],
};

/**
 * Checks whether a message is the response to a query: it has its id, and repeats its question in any case of letters.
 */
export function isAnswerTo(answer: Buffer, id: number, question: Buffer): boolean {
  if (answer.length < headerBytes || !isResponse(answer) || answer.readUInt16BE(0) !== id) return false;
  // A server that does not understand the query may leave out the question.
  const questionCount = answer.readUInt16BE(4);
  if (questionCount === 0) return rcodeOf(answer) !== rcodes.noError;
  const repeated = answer.subarray(headerBytes, headerBytes + question.length);
  return (
    repeated.equals(question) || repeated.toString('latin1').toLowerCase() === question.toString('latin1').toLowerCase()
  );
}

export function withId(packet: Buffer, id: number): Buffer {
  const copy = Buffer.from(packet);
  copy.writeUInt16BE(id, 0);
  return copy;
}

const lengthBytes = 2;

/** Puts the length before a message, as it is sent over TCP. */
export function framed(message: Buffer): Buffer {
  const length = Buffer.alloc(lengthBytes);
  length.writeUInt16BE(message.length);
  return Buffer.concat([length, message]);
}

/** Returns the first DNS message in bytes from TCP, without its length prefix; undefined while it is incomplete. */
export function firstMessage(received: Buffer): Buffer | undefined {
  const end = received.length < lengthBytes ? Number.POSITIVE_INFINITY : lengthBytes + received.readUInt16BE(0);
  return received.length < end ? undefined : received.subarray(lengthBytes, end);
}
