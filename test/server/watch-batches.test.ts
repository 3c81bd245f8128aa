import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { limits } from '../../src/common/base/limits.js'
import { divideLargeBatches } from '../../src/server/api/unary/watch-batches.js'

it('a watch batch that exceeds a message is divided, and only its last part advances the cursor', async () => {
  const changes = Array(9).fill({ key: 'k', value: new Uint8Array(limits.valueBytesMax) })
  const batches = Readable.from([
    { changes: [], cursor: 'old' },
    { changes, cursor: 'new' },
  ])
  const parts: string[] = []
  for await (const part of divideLargeBatches(batches)) parts.push(`${part.changes.length} ${part.cursor}`)
  expect(parts).toEqual(['0 old', '4 old', '4 old', '1 new'])
})
