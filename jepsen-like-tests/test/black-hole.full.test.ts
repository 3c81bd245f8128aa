import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../test/conventions/project.js'
import { whyNoNamespaces } from '../network/namespaces.js'

const PROGRAM = join(root, 'dist/jepsen-like-tests/test/black-hole-main.js')

it.skipIf((await whyNoNamespaces()) !== null)(
  'an idle range takes writes while an MTU black hole hides its leader (needs root and nft)',
  async () => {
    const out = await mkdtemp(join(tmpdir(), 'holdfast-jepsen-'))
    onTestFinished(() => rm(out, { recursive: true }))
    const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, out])
    expect(stdout).toBe('written\n')
  },
)
