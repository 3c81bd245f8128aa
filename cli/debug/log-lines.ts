import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { AUDIT } from '../../src/common/access/audit.js'

export const LOG_LINES_MAX = 5_000
const TEXT_LENGTH_MAX = 2_000
const HIDDEN = '…'

/** Fields with a text that the node has made. All other texts are hidden, so also those that later versions add. */
const TEXTS = new Set([
  ...['level', 'time', 'msg', 'code', 'reason', 'why', 'what', 'role', 'order', 'replicas', 'cluster', 'until'],
  ...['subject', 'from', 'peer', 'clientAddress', 'peerAddress', 'httpAddress', 'data', 'path', 'aside'],
])
const ERRORS = new Set(['cause', 'error'])

/** The messages of a node that may lack its id. Other lines without one may be a host's, which name entities. */
const WITHOUT_NODE =
  /^(ready$|stopping$|stopped$|refused$|did not start: |join |session from |making a cluster: |fatal: |uncaught exception: this node|unhandled rejection: this node|the node did not stop|\d+ lines of the log)/

/** The last lines of a node's log, without what could be data of users. They may have a prefix, as from journalctl. */
export async function readLog(input: AsyncIterable<Uint8Array>): Promise<{ omitted: number; lines: unknown[] }> {
  const lines: unknown[] = []
  let total = 0
  for await (const text of createInterface({ input: Readable.from(input), crlfDelay: Number.POSITIVE_INFINITY })) {
    total++
    const line = safeLine(text)
    if (line !== null && lines.push(line) > LOG_LINES_MAX) lines.shift()
  }
  return { omitted: total - lines.length, lines }
}

function safeLine(text: string): unknown {
  const fields = parsed(text.slice(Math.max(0, text.indexOf('{"level"'))))
  // V8's last words are no JSON.
  if (fields === null) return /FATAL ERROR: [\w -]*out of memory/.exec(text)?.[0] ?? null
  const { msg, node } = fields
  if (typeof msg !== 'string' || msg === AUDIT || !(typeof node === 'number' || WITHOUT_NODE.test(msg))) return null
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, safeField(name, value)]))
}

function parsed(text: string): Record<string, unknown> | null {
  try {
    return text.startsWith('{') ? (JSON.parse(text) as Record<string, unknown>) : null
  } catch {
    return null
  }
}

function safeField(name: string, value: unknown): unknown {
  if (value === null || typeof value === 'number' || typeof value === 'boolean') return value
  if (Array.isArray(value)) return value.map((each) => safeField(name, each))
  if (ERRORS.has(name)) return safeStack(typeof value === 'string' ? value : (value as { stack?: unknown }).stack)
  return typeof value === 'string' && TEXTS.has(name) ? safeText(value) : HIDDEN
}

function safeStack(stack: unknown): unknown {
  if (typeof stack !== 'string') return HIDDEN
  const [message = '', ...rest] = stack.split('\n')
  return [safeText(message), ...rest.filter((line) => /^ {4}at .*(:\d+|<anonymous>)\)?$/.test(line)).map(safeText)]
}

/**
 * An unexpected error may quote what it has met. So a text ends where a quotation, JSON or a stored key (which has
 * control characters) begins, and has no long hexadecimal numbers other than the ids of clusters.
 */
function safeText(text: string): string {
  return text
    .replace(/(["{\p{Cc}]|(?<!\w)'|<Buffer|Uint8Array\().*/su, HIDDEN)
    .replaceAll(/(?<!^|cluster |expected )\b[0-9a-f]{20,}|^[0-9a-f]{20,}(?= )/g, HIDDEN)
    .slice(0, TEXT_LENGTH_MAX)
}
