import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const PROGRAM = fileURLToPath(new URL('../../bench/app/lists.js', import.meta.url))

it.runIf(process.platform === 'linux')(
  'the benchmark of lists finds the right rows, and prints its costs',
  async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, '--users', '50', '--calls', '20'])
    expect(stdout).toMatch(/a count of 250 entries\W+\d+\.\d/)
    expect(stdout).toMatch(/in one list at a time\W+\d+\.\d/)
  },
)
