import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { decodeTuple, encodeTuple } from '../../src/common/base/tuple.js'

it('the documented test vectors of tuple keys are correct, and in ascending order', () => {
  const page = readFileSync(new URL('../../../proto/tuples.md', import.meta.url), 'utf8')
  const vectors = [...page.matchAll(/^\| `(\[.*\])` \| `(.*)` \|$/gm)]
  expect(vectors.length).toBeGreaterThan(30)
  const encodings = vectors.map(([, source, hex]) => {
    const tuple = new Function('bytes', `return ${source}`)((...values: number[]) => Uint8Array.from(values))
    const encoded = Buffer.from(hex!.replaceAll(' ', ''), 'hex').toString('latin1')
    expect(encodeTuple(tuple), source).toBe(encoded)
    expect(decodeTuple(encoded), source).toEqual(tuple)
    return encoded
  })
  expect(encodings).toEqual(encodings.toSorted())
})
