import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const PROGRAM = fileURLToPath(new URL('../../bench/app/realtime.js', import.meta.url))
const SMALL_RUN = '--rooms 2 --sockets 20 --private 10 --warm-up 0 --seconds 1'

it.runIf(process.platform === 'linux').each(['deployed', 'holdfast'])(
  'the real-time benchmark finds that rooms without goals write only their checkpoints: %s',
  async (system) => {
    const { stdout } = await promisify(execFile)(process.execPath, [
      PROGRAM,
      '--systems',
      system,
      ...SMALL_RUN.split(' '),
    ])
    expect(stdout).toMatch(/input to screen.* \d+ \/ \d+/)
    expect(stdout).toContain('20 idle sockets')
    expect(stdout).toContain('no violations')
  },
)
