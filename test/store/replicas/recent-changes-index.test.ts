import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Key, Version } from '../../../src/common/base/ids.js'
import { contains } from '../../../src/common/base/span.js'
import type { StoredChange } from '../../../src/common/protocol/changes.js'
import { RecentChanges } from '../../../src/store/replicas/requests/changes/recent.js'
import { times } from '../../support/property.js'

const anyKey = fc.constantFrom(...[...'abcdef'].map((key) => key as Key))
const anyStep = fc.record({
  keys: fc.uniqueArray(anyKey, { minLength: 1 }),
  /** A resolved transaction adds changes below the latest version. */
  versionsBack: fc.constantFrom(0, 0, 0, 3, 10),
  bytesMax: fc.constantFrom(1e6, 1e6, 1e6, 5_000),
  span: fc.record({ start: anyKey, end: fc.option(anyKey) }),
  lag: fc.nat(30),
})

test('a search of recent changes finds what a filter would, despite late commits and trimming', async () => {
  const anySteps = fc.array(anyStep, { maxLength: 60, size: 'max' })
  const property = fc.property(anySteps, fc.constantFrom(1, 4, 7), (steps, blockSize) => {
    const recent = new RecentChanges(0 as Version, { blockSize })
    const all: StoredChange[] = []
    for (const [index, { keys, versionsBack, bytesMax, span, lag }] of steps.entries()) {
      const latest = 100 + index
      const version = (latest - versionsBack) as Version
      const added = keys.map((key): StoredChange => ({ key, version, codec: 'utf8', value: null }))
      all.push(...added)
      recent.add(added)
      recent.maybeTrim(bytesMax)
      const after = Math.max(recent.after, latest - lag) as Version
      const upTo = recent.searchEnd(after) ?? (latest as Version)
      const expected = all.filter((each) => each.version > after && each.version <= upTo && contains(span, each.key))
      expect([...recent.between({ after, upTo }, span)]).toEqual(expected.sort((a, b) => a.version - b.version))
    }
  })
  await fc.assert(property, times(100, 17))
})
