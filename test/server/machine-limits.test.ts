import { expect, it } from 'vitest'
import { connectionLimitsFor, type MachineLimits, machineWarnings } from '../../src/server/node/machine-limits.js'

const MiB = 2 ** 20
const CACHE_BYTES = 256 * MiB
const AMPLE: MachineLimits = {
  openFiles: 65_536,
  fileBytes: Number.POSITIVE_INFINITY,
  memoryBytes: 2_048 * MiB,
  freeInodes: 100_000,
}

it('a machine of the recommended size causes no warning', () => {
  expect(machineWarnings(AMPLE, CACHE_BYTES)).toEqual([])
})

it.each([
  [{ openFiles: 1_024 }, /open files is 1024, .* 256 client connections. Raise it/],
  [{ fileBytes: 64 * MiB }, /size is 64 MiB, .* Remove it/],
  [{ memoryBytes: 768 * MiB }, /memory is 768 MiB, .* 1024 MiB, .* Raise it/],
  [{ freeInodes: 50 }, /50 free inodes, .* Delete files/],
])('a machine with %o causes a warning that says what to do', (limit, warning) => {
  expect(machineWarnings({ ...AMPLE, ...limit }, CACHE_BYTES)).toEqual([expect.stringMatching(warning)])
})

it.each([1_024, 4_096, 16_384])('connections and LevelDB leave at least 128 of %i open files', (openFiles) => {
  const { clients, peers, forwarded, monitoring } = connectionLimitsFor({ openFiles })
  expect(openFiles - openFiles / 5 - clients - peers - forwarded - monitoring).toBeGreaterThanOrEqual(128)
})
