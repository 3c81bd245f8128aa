import { execFileSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { InFlightMap } from '../../../src/common/base/in-flight-map.js'

describe('InFlightMap', () => {
  it('keeps its entries in insertion order while many others come and go', () => {
    const map = new InFlightMap<number, string>()
    for (let id = 0; id < 30_000; id++) {
      map.set(id, `call ${id}`)
      if (id % 10_000 !== 0) map.delete(id)
    }
    expect(map.values()).toEqual(['call 0', 'call 10000', 'call 20000'])
    expect([map.size, map.get(10_000), map.has(10_001)]).toEqual([3, 'call 10000', false])
  })

  it('lets deleted entries be collected in the young generation', () => {
    const program = `
      import { getHeapSpaceStatistics } from 'node:v8'
      import { InFlightMap } from '${new URL('../../../src/common/base/in-flight-map.js', import.meta.url)}'
      const oldBytes = () => getHeapSpaceStatistics().find((each) => each.space_name === 'old_space').space_used_size
      const map = new InFlightMap()
      gc()
      gc()
      let promotedBytes = 0
      for (let id = 0; id < 200_000; ) {
        const before = oldBytes()
        for (const end = id + 1_000; id < end; id++) {
          map.set(id, new Array(125))
          map.delete(id - 100)
        }
        promotedBytes += Math.max(0, oldBytes() - before)
      }
      process.stdout.write(String(promotedBytes))`
    const output = execFileSync(process.execPath, ['--expose-gc', '--input-type=module', '--eval', program])
    // The entries add up to 200 MB.
    expect(JSON.parse(output.toString())).toBeLessThan(20e6)
  })
})
