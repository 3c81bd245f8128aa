import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { whyNoNamespaces } from '../network/namespaces.js'

const PROGRAM = fileURLToPath(new URL('black-hole-main.js', import.meta.url))

it.skipIf((await whyNoNamespaces()) !== null)(
  'an idle range takes writes while an MTU black hole hides its leader (needs root and nft)',
  async () => {
    const out = await mkdtemp(join(tmpdir(), 'holdfast-jepsen-'))
    onTestFinished(() => rm(out, { recursive: true }))
    const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, out])
    expect(stdout).toBe('written\n')
  },
)
