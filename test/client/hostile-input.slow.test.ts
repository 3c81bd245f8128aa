// Any bytes cost a decoder of rows or frames only time and memory in proportion to their length (decision 0232).
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import { encodeTuple } from '../../src/common/base/tuple.js'
import { HOSTILE_VALUES } from '../support/hostile-msgpack.js'
import { times } from '../support/property.js'
import type { DecodingJob, DecodingResult } from './hostile-input-worker.js'

const HEAP_MB_MAX = 64
/** For a whole job, which takes about a second. */
const JOB_MS_MAX = 30_000
/** The worst case is a byte that stands for a record: its field has a name of 31 bytes, each of which JSON escapes. */
const JSON_LENGTH_PER_BYTE_MAX = 200

/** Rejects if the job exceeds its time or memory. */
async function decodeWithinLimits(job: DecodingJob): Promise<DecodingResult[]> {
  const options = { workerData: job, resourceLimits: { maxOldGenerationSizeMb: HEAP_MB_MAX } }
  const worker = new Worker(new URL('./hostile-input-worker.js', import.meta.url), options)
  try {
    const [results] = await once(worker, 'message', { signal: AbortSignal.timeout(JOB_MS_MAX) })
    return results
  } finally {
    await worker.terminate()
  }
}

const anyValue = fc.anything({ maxDepth: 3, withDate: true, withMap: true, withSet: true, withTypedArray: true })
const packrOptions = fc.record({ useRecords: fc.boolean(), structuredClone: fc.boolean(), bundleStrings: fc.boolean() })
const packed = fc
  .tuple(anyValue, packrOptions)
  .map(([value, options]) => new Uint8Array(new Packr(options).pack([value, value])))
const smallAttacks = Object.values(HOSTILE_VALUES).filter(({ length }) => length < 1_000)
/** Headers of containers and extensions, and the types of extensions. */
const telling = fc.constantFrom(
  0x81,
  0x92,
  0xc1,
  0xc7,
  0xd4,
  0xd5,
  0xd6,
  0xdc,
  0xdd,
  0x40,
  0x48,
  0x62,
  0x69,
  0x70,
  0x72,
)
const splice = fc.record({
  at: fc.nat(),
  removed: fc.nat(2),
  inserted: fc.array(fc.oneof(telling, fc.nat(255)), { maxLength: 3 }),
})
const mutationsOf = (originals: fc.Arbitrary<Uint8Array>) =>
  fc.tuple(originals, fc.array(splice, { maxLength: 3 })).map(([original, splices]) => {
    const bytes = [...original]
    for (const { at, removed, inserted } of splices) bytes.splice(at % (bytes.length + 1), removed, ...inserted)
    return Uint8Array.from(bytes)
  })

const mutated = mutationsOf(fc.oneof(packed, fc.constantFrom(...smallAttacks)))

describe.each(['value', 'frame'] as const)('the decoder of a %s', (decoder) => {
  it('refuses every known attack', async () => {
    const results = await decodeWithinLimits({ decoder, inputs: Object.values(HOSTILE_VALUES) })
    expect(Object.keys(HOSTILE_VALUES).filter((_, at) => results[at] !== 'refused')).toEqual([])
  })

  it('refuses a mutated input, or returns a value of about its size', async () => {
    const inputs = await fc.sample(mutated, times(3_000, 1, 30_000))
    const results = await decodeWithinLimits({ decoder, inputs })
    const inflated = inputs.filter(({ length }, at) => {
      const result = results[at]!
      return result !== 'refused' && result > JSON_LENGTH_PER_BYTE_MAX * length
    })
    expect(inflated).toEqual([])
    expect(results.filter((result) => result !== 'refused').length).toBeGreaterThan(inputs.length / 100)
  })
})

const bytesOf = (text: string) => new Uint8Array(Buffer.from(text, 'latin1'))
const FILES = {
  entry: 'app.js',
  cwd: '',
  files: [{ path: 'app.js', bytes: 1, chunks: ['a'] }],
  emptyFolders: [],
  links: [],
}
const LONG = 200_000
/** Deep nesting, and the long runs on which a parser or a regular expression may take quadratic time. */
const EXTREMES = [
  ...['[', '{"a":', '\x05', '9', '"\\', 'Basic '].map((part) => part.repeat(LONG)),
  ...[3_000, LONG].flatMap((depth) => ['['.repeat(depth) + ']'.repeat(depth), `${'\x91'.repeat(depth)}\0`]),
  `1.${'0'.repeat(LONG)}1`,
  `{"$bigint":"${'9'.repeat(LONG)}"}`,
].map(bytesOf)

it.each<[DecodingJob['decoder'], fc.Arbitrary<Uint8Array>]>([
  ['value', packed],
  ['json', fc.json().map(bytesOf)],
  ['body', fc.oneof(fc.json(), fc.constant('{"$map":[[{"$bigint":"7"},{"$set":[{"$bytes":"AP8="}]}]]}')).map(bytesOf)],
  ['key', fc.constant(bytesOf(encodeTuple([['$app', 'shop', null], -7, 2n ** 60n, 0.5, true, Uint8Array.of(0)])))],
  ['delta', fc.constant(encodeValue([1, 'list', [2, 0, 3, [1, 2, ['x']]], 'text', [3, 1, 2, 'yz']], 'msgpack'))],
  ['release', fc.constant(bytesOf(JSON.stringify(FILES)))],
  ['login', fc.constantFrom('Basic YW5uOnNlY3JldA==', 'Bearer a.b').map(bytesOf)],
])('the decoder of a %s keeps its limits on extreme and mutated inputs', async (decoder, valid) => {
  const inputs = [...EXTREMES, ...(await fc.sample(mutationsOf(valid), times(1_000, 1, 30_000)))]
  const results = await decodeWithinLimits({ decoder, inputs })
  expect(results.filter((result) => result !== 'refused').length).toBeGreaterThan(inputs.length / 100)
})

it.each<[string, unknown]>([
  ['undefined, -0 and 64-bit integers', [undefined, -0, 2n ** 64n - 1n, -(2n ** 63n)]],
  ['dates of each encoded length', [0, 1, -1, Number.NaN].map((ms) => new Date(ms))],
  ['buffers of each encoded length', [0, 1, 2, 3, 4, 8, 16, 256, 65_536].map((length) => Buffer.alloc(length, 0xd4))],
  ['maps and sets', [new Map(), new Set(), new Map([[1, new Set(Array(70_000).keys())]])]],
  ['one object in two places', Array(2).fill({ bytes: Uint8Array.of(0xd6, 0x70) })],
])('a value with %s, as the SDK stores it, is still decoded', (_what, value) => {
  expect(decodeValue(encodeValue(value, 'msgpack'), 'msgpack')).toEqual(value)
})
