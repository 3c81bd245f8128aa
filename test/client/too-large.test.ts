import { Buffer } from 'node:buffer'
import { Packr } from 'msgpackr'
import { describe, expect, it, vi } from 'vitest'
import { entity } from '../../src/app/index.js'
import { definitionOf } from '../../src/app/model/entity/definition.js'
import { encodeInput } from '../../src/app/model/entity/live/inputs.js'
import { sizeOf } from '../../src/app/model/workflow/state/sizes.js'
import { toEncodedResult } from '../../src/app/runtime/storage/values/run-values.js'
import { ChunkEncoder } from '../../src/app/runtime/worker/chunk-encoder.js'
import { encodeProgress } from '../../src/app/runtime/worker/heartbeats.js'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import type { Holdfast } from '../../src/client/types.js'
import { limits } from '../../src/common/base/limits.js'
import { testEntity } from '../../src/testing/index.js'
import { ModelCluster } from './model-cluster.js'

const MB = 1_000_000
const text = 'x'.repeat(MB / 2)
/** Takes half a megabyte of memory, and 100 MB when it is encoded. */
const repeated = () => Array<string>(200).fill(text)
const hugeBytes = new Uint8Array(100 * MB)

const Box = entity(
  'box',
  {
    initialState: () => ({ items: [] as string[], size: 0 }),
    events: {
      filled: (state) => void state.items.push(...repeated()),
      emptied: (state) => void Object.assign(state, { items: [], size: state.items.length }),
      given: (_, _items: string[]) => {},
    },
  },
  {
    commands: {
      fill: (ctx) => ctx.emit('filled'),
      fillAndEmpty(ctx) {
        ctx.emit('filled')
        ctx.emit('emptied')
      },
      emit: (ctx) => ctx.emit('given', repeated()),
      reply: () => repeated(),
      take: (_, _items: string[]) => {},
    },
    views: { all: () => repeated(), size: (state) => state.size },
  },
)

/** Returns the error of a call, and the size of the buffers and the JSON that it has made. */
async function refusalOf(call: () => unknown): Promise<{ error: unknown; bytes: number }> {
  const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow')
  const copy = vi.spyOn(Buffer, 'from')
  const stringify = vi.spyOn(JSON, 'stringify')
  const before = process.memoryUsage().arrayBuffers
  try {
    await call()
    return { error: null, bytes: 0 }
  } catch (error) {
    const results = [...allocate.mock.results, ...copy.mock.results, ...stringify.mock.results]
    const made = results.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
    return { error, bytes: Math.max(process.memoryUsage().arrayBuffers - before, made) }
  } finally {
    allocate.mockRestore()
    copy.mockRestore()
    stringify.mockRestore()
  }
}

describe('a value that is far too large is refused before it is encoded', () => {
  const strings = { codec: 'utf8' } as const
  it.each<[string, (db: Holdfast) => unknown]>([
    ['put', (db) => db.put('a', repeated())],
    ['put of JSON', (db) => db.put('a', repeated(), { codec: 'json' })],
    ['put of text', (db) => db.put('a', text.repeat(200), strings)],
    ['put of bytes', (db) => db.put('a', hugeBytes, { codec: 'bytes' })],
    ['put of nested bytes', (db) => db.put('a', { hugeBytes })],
    [
      'put of a long field name',
      (db) =>
        db.put(
          'a',
          repeated().map((name) => ({ [name]: 1 })),
        ),
    ],
    ['put of a Map', (db) => db.put('a', new Map(repeated().entries()))],
    ['ifValue', (db) => db.delete('a', { ifValue: repeated() })],
    ['a key', (db) => db.get(Array(4_000).fill(text))],
    ['a batch', (db) => db.batch(repeated().map((value, at) => ({ put: `k${at}`, value, ...strings })))],
    ['tx.put', (db) => db.transaction((tx) => tx.put('a', repeated()))],
    [
      'tx.check',
      (db) => db.transaction((tx) => repeated().map((ifValue) => tx.check({ check: 'a', ifValue, ...strings }))),
    ],
    ['a bucket', (db) => db.bucket(['files']).put('a', Array(2_200).fill(text), { codec: 'json' })],
    ['the arguments of a command', () => testEntity(Box).call.take(repeated())],
    ['an event', () => testEntity(Box).call.emit()],
    ['a state', () => testEntity(Box).call.fill()],
    ['a reply', () => testEntity(Box).call.reply()],
    ['a view', () => testEntity(Box).query('all')],
    ['a live input', () => encodeInput(definitionOf(Box), repeated())],
    ["a step's result", () => toEncodedResult('the result', repeated(), () => [])],
    ['a value in a run', () => sizeOf('the value', repeated())],
    ['a chunk of output', () => new ChunkEncoder().encode(repeated())],
    ["a task's progress", () => encodeProgress(repeated())],
  ])('%s', async (_, call) => {
    const cluster = new ModelCluster()
    const db = new HoldfastClient(cluster.core, 'msgpack')
    const { error, bytes } = await refusalOf(() => cluster.run(Promise.try(call, db)))
    expect(error).toMatchObject({ message: expect.stringMatching(/\d+ bytes/) })
    expect(bytes).toBeLessThan(20 * MB)
  })
})

describe('a value near the limit', () => {
  const { valueBytesMax } = limits

  it.each([
    ['msgpack', 'é'.repeat((valueBytesMax - 6) / 2).concat('a')],
    ['json', 'é'.repeat((valueBytesMax - 2) / 2)],
    ['utf8', 'é'.repeat(valueBytesMax / 2)],
  ] as const)('fits into %s to the last byte', (codec, value) => {
    const bytes = encodeValue(value, codec)
    expect(bytes.length).toBe(valueBytesMax)
    expect(decodeValue(bytes, codec) === value).toBe(true)
    expect(() => encodeValue(`${value}a`, codec)).toThrow(`${valueBytesMax + 1} bytes, expected at most`)
  })

  it("leaves no large buffer in msgpackr if only its encoding shows that it doesn't fit", () => {
    expect(() => encodeValue(Array(200_000).fill(0.5), 'msgpack')).toThrow('1800005 bytes')
    expect(new Packr().pack(1).buffer.byteLength).toBeLessThan(MB)
  })
})

it('a state may be too large between two events of a command', () => {
  const box = testEntity(Box)
  expect(box.query('size')).toBe(0)
  box.call.fillAndEmpty()
  expect(box.query('size')).toBe(200)
  expect(box.state).toEqual({ items: [], size: 200 })
})
