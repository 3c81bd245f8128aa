import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type RowText, readRows } from '../../cli/input/json-rows.js'
import { times } from '../support/property.js'

async function* chunked(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

describe('readRows', () => {
  it('finds the exact text and line of each row, however the stream is laid out and split', async () => {
    const value = fc.oneof(fc.jsonValue({ maxDepth: 3 }), fc.constantFrom('ü€😀\ufeff', '}{', '\\"}', '\ud800'))
    const row = fc.tuple(value, fc.nat(2)).map(([each, indent]) => JSON.stringify({ value: each }, null, indent))
    const layouts = fc.constantFrom(
      { open: '', between: '\n', close: '\n' },
      { open: '\ufeff\r\n', between: ' \r\n\r\n', close: '' },
      { open: '[', between: ',', close: ']' },
      { open: '[\n  ', between: ',\n  ', close: '\n]\n' },
    )
    await fc.assert(
      fc.property(
        fc.array(row, { maxLength: 5 }),
        layouts,
        fc.integer({ min: 1, max: 99 }),
        async (texts, layout, size) => {
          const { open, between, close } = layout
          const expected = texts.map((text, index): RowText => {
            const before = open + [...texts.slice(0, index), ''].join(between)
            return { text, line: before.split('\n').length }
          })
          const chunks = chunked(Buffer.from(open + texts.join(between) + close), size)
          expect(await Array.fromAsync(readRows(chunks, 'rows.json'))).toEqual(expected)
        },
      ),
      times(100, 1),
    )
  })

  it('rejects an endless row with its line number, in bounded memory', async () => {
    async function* endless(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('{}\n{"value":"')
      for (;;) yield Buffer.alloc(1024 * 1024, 0x61)
    }
    await expect(Array.fromAsync(readRows(endless(), 'rows.json'))).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringContaining('line 2'),
    })
  })
})

it('a stray quote before a row is reported on its own line', async () => {
  const row = '{"key":"a","value":1}\n'
  async function* input(): AsyncGenerator<Uint8Array> {
    yield Buffer.from(`${row}"${row}${row}${row}`)
  }
  await expect(Array.fromAsync(readRows(input(), 'rows'))).rejects.toThrow(/^line 2: this is not JSON/)
})
