import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'

const MODULE = new URL('../../../src/store/replicas/requests/changes/recent.js', import.meta.url)

it.each([null, 8, 100, 1_000])('recent changes take about the memory that they count (value bytes: %s)', (size) => {
  const program = `
    import { RecentChanges } from '${MODULE}'
    function usedBytes() {
      gc()
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      return heapUsed + arrayBuffers
    }
    const value = ${size === null ? null : `new Uint8Array(${size})`}
    const recent = new RecentChanges(0, { blockSize: 2_048 })
    const before = usedBytes()
    for (let n = 0; n < 20_000; n++) recent.add([{ key: 'key' + n, version: 2 ** 50 + n, codec: 1, value }])
    recent.takeAdded()
    console.log(String((usedBytes() - before) / recent.bytes))`
  const ratio = Number(execFileSync(process.execPath, ['--expose-gc', '--input-type=module', '--eval', program]))
  expect(ratio).toBeGreaterThan(0.7)
  expect(ratio).toBeLessThan(1.2)
})
