import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { AUDIT } from '../../src/common/access/audit.js'

export const LOG_LINES_MAX = 5_000
const TEXT_LENGTH_MAX = 2_000
const REDACTED = '…'

/**
 * The allow-list of string fields, whose text the node itself produces. All other strings are redacted, so a field that
 * is added later is safe by default.
 */
const SAFE_TEXT_FIELDS = new Set([
  ...[
    'level',
    'time',
    'msg',
    'code',
    'reason',
    'why',
    'what',
    'problem',
    'role',
    'operation',
    'replicas',
    'cluster',
    'until',
  ],
  ...['subject', 'from', 'peer', 'clientAddress', 'peerAddress', 'httpAddress', 'data', 'path', 'aside'],
])
const ERROR_FIELDS = new Set(['cause', 'error'])

/**
 * Messages that a node may log without its id. Other lines without a node id are dropped, because they may come from an
 * app host and name entities.
 */
const MESSAGES_WITHOUT_NODE_ID =
  /^(ready$|stopping$|stopped$|access denied$|did not start: |join |session from |bootstrapping the cluster: |fatal: |uncaught exception: this node|unhandled rejection: this node|the node did not stop|\d+ lines of the log)/

/**
 * Returns the last lines of a node's log, with everything redacted that could be user data. Lines may have a prefix,
 * such as the one that journalctl adds.
 */
export async function readLog(input: AsyncIterable<Uint8Array>): Promise<{ omitted: number; lines: unknown[] }> {
  const lines: unknown[] = []
  let total = 0
  for await (const text of createInterface({ input: Readable.from(input), crlfDelay: Number.POSITIVE_INFINITY })) {
    total++
    const line = redactLine(text)
    if (line !== null) lines.push(line)
    if (lines.length > LOG_LINES_MAX) lines.shift()
  }
  return { omitted: total - lines.length, lines }
}

function redactLine(text: string): unknown {
  const fields = parseObject(text.slice(Math.max(0, text.indexOf('{"level"'))))
  // V8 reports running out of memory in plain text.
  if (fields === null) return /FATAL ERROR: [\w -]*out of memory/.exec(text)?.[0] ?? null
  const { msg, node } = fields
  if (typeof msg !== 'string' || msg === AUDIT || !(typeof node === 'number' || MESSAGES_WITHOUT_NODE_ID.test(msg)))
    return null
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, redactField(name, value)]))
}

function parseObject(text: string): Record<string, unknown> | null {
  try {
    return text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : null
  } catch {
    return null
  }
}

function redactField(name: string, value: unknown): unknown {
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return value
  if (Array.isArray(value)) return value.map((each) => redactField(name, each))
  if (ERROR_FIELDS.has(name))
    return redactStack(typeof value === 'string' ? value : (value as { stack?: unknown }).stack)
  return typeof value === 'string' && SAFE_TEXT_FIELDS.has(name) ? redactText(value) : REDACTED
}

function redactStack(stack: unknown): unknown {
  if (typeof stack !== 'string') return REDACTED
  const [message = '', ...rest] = stack.split('\n')
  return [redactText(message), ...rest.filter((line) => /^ {4}at .*(:\d+|<anonymous>)\)?$/.test(line)).map(redactText)]
}

/**
 * An unexpected error may quote user data. So the text is cut off where a quotation, JSON or a stored key (which has
 * control characters) begins, and long hexadecimal numbers other than cluster ids are redacted.
 */
function redactText(text: string): string {
  return text
    .replace(/(["{\p{Cc}]|(?<!\w)'|<Buffer|Uint8Array\().*/su, REDACTED)
    .replaceAll(/(?<!^|cluster |expected )\b[0-9a-f]{20,}|^[0-9a-f]{20,}(?= )/g, REDACTED)
    .slice(0, TEXT_LENGTH_MAX)
}
