/** Responds with content that is the same for every client: validators, ranges and compression (RFC 9110). */
import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import type { Exchange } from './exchange.js'

const COMPRESSIBLE_TYPE = /^text\/|json|xml|wasm|font\/[ot]tf/
const GZIP_BYTES_MIN = 1024
/** The compressed form is kept in memory. */
const GZIP_BYTES_MAX = 16 * 1024 * 1024

/** The bytes from `start` up to, but not including, `end`. */
export interface ByteRange {
  readonly start: number
  readonly end: number
}

export interface StaticContent {
  readonly type: string
  readonly size: number
  read(range: ByteRange): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
}

/** What is computed once for each version of some content. */
export interface Digest {
  /** It depends on the bytes alone, so that all hosts agree on it, and a deploy keeps unchanged files cached. */
  readonly hash: string
  readonly gzipped: Uint8Array | null
}

export async function digestOf({ type, size, read }: StaticContent): Promise<Digest> {
  const whole = { start: 0, end: size }
  const hash = createHash('sha256')
  for await (const chunk of read(whole)) hash.update(chunk)
  const isCompressed = COMPRESSIBLE_TYPE.test(type) && size >= GZIP_BYTES_MIN && size <= GZIP_BYTES_MAX
  const gzipped = isCompressed ? await pipeline(read(whole), createGzip(), buffer) : null
  return { hash: hash.digest('base64url').slice(0, 22), gzipped }
}

export function sendStatic(exchange: Exchange, content: StaticContent, digest: Digest): Promise<void> {
  const { headers } = exchange.request
  const range = requestedRange(headers, content.size, `"${digest.hash}"`)
  const gzipped = range === null && acceptsGzip(headers) ? digest.gzipped : null
  const etag = gzipped === null ? `"${digest.hash}"` : `"${digest.hash}-gzip"`
  // A browser revalidates on every use, so it never runs the page of an earlier release.
  Object.assign(exchange.headers, { 'Cache-Control': 'no-cache', ETag: etag, Vary: 'Accept-Encoding, Origin' })
  if (isCached(headers, etag)) return exchange.sendBody(304, {}, [])
  if (range !== null && range.start >= range.end)
    return exchange.sendBody(416, { 'Content-Range': `bytes */${content.size}`, 'Content-Length': '0' }, [])

  const { start, end } = range ?? { start: 0, end: content.size }
  const head = {
    'Content-Type': content.type,
    'Content-Length': String(gzipped?.length ?? end - start),
    'Accept-Ranges': 'bytes',
    ...(gzipped !== null && { 'Content-Encoding': 'gzip' }),
    ...(range !== null && { 'Content-Range': `bytes ${start}-${end - 1}/${content.size}` }),
  }
  const chunks = gzipped === null ? content.read({ start, end }) : [gzipped]
  return exchange.sendBody(range === null ? 200 : 206, head, chunks)
}

function isCached(headers: Headers, etag: string): boolean {
  const tags = (headers.get('if-none-match') ?? '').split(',').map((tag) => tag.trim().replace(/^W\//, ''))
  return tags.includes(etag) || tags.includes('*')
}

function acceptsGzip(headers: Headers): boolean {
  const match = /\bgzip\s*(?:;\s*q=([\d.]+))?/i.exec(headers.get('accept-encoding') ?? '')
  return match !== null && Number(match[1] ?? 1) > 0
}

/** Returns null for the whole content, which is also a valid answer to a request for several ranges. */
function requestedRange(headers: Headers, size: number, etag: string): ByteRange | null {
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/.exec(headers.get('range') ?? '') ?? []
  const hasChanged = (headers.get('if-range') ?? etag) !== etag
  if (hasChanged || (first === '' && last === '')) return null
  if (first === '') return { start: Math.max(0, size - Number(last)), end: size }
  return { start: Number(first), end: last === '' ? size : Math.min(size, Number(last) + 1) }
}
