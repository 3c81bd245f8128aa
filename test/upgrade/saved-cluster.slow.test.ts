// What an earlier release has stored opens whole, in place and from a backup.
import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { checkApp } from '../../src/app/index.js'
import { readFormat } from '../../src/app/runtime/routing/app-format.js'
import type { Holdfast } from '../../src/client/index.js'
import { finishRuns, STATE } from '../app/runtime/workflows/changes/open-runs.js'
import { CliHarness } from '../cli/harness.js'
import { intact, readTenant } from '../cli/restore/tenants.js'
import { SAVED_RELEASES } from '../support/saved-rows.js'
import { freeAddresses, savedClusterOf, useClient, useNode, useShop } from './saved-cluster.js'

const useFolder = (stack: AsyncDisposableStack) =>
  stack.use(mkdtempDisposableSync(join(tmpdir(), 'holdfast-saved-'))).path

async function expectWholeShop(stack: AsyncDisposableStack, db: Holdfast): Promise<void> {
  const shop = await useShop(stack, db)
  expect(await readTenant(shop, 'old')).toEqual(intact('old'))
  const result = { ...STATE, isPaused: false }
  expect(await finishRuns(shop.app)).toEqual([result, result])
  expect((await checkApp(db, 'shop')).problems).toEqual([])
  // Only `finalize-upgrade` may go beyond the format of 0.8.0.
  expect((await readFormat(db, 'shop')).number).toBe(9)
}

describe.each(SAVED_RELEASES)('the data and open runs of %s', (release) => {
  const saved = savedClusterOf(release)

  it('open in their directory', async () => {
    await using stack = new AsyncDisposableStack()
    const dataDir = useFolder(stack)
    execFileSync('tar', ['-xzf', saved.directory, '-C', dataDir])
    const addresses = await freeAddresses()
    await useNode(stack, { dataDir, ...addresses, moved: true })
    const { db } = await useClient(stack, addresses.listen)
    await expectWholeShop(stack, db)
  })

  it('open from a backup', async () => {
    await using stack = new AsyncDisposableStack()
    const dataDir = useFolder(stack)
    const addresses = await freeAddresses()
    const options = ['--backup-key', 'none', '--data-dir', dataDir, '--peers', addresses.peerListen, '--name', 'copy']
    expect(await new CliHarness().run(['backup', 'restore', saved.backup, ...options])).toMatchObject({ exit: 0 })
    await useNode(stack, { dataDir, ...addresses, join: [addresses.peerListen] })
    const { db, holdfast } = await useClient(stack, addresses.listen)
    await holdfast('app', 'resume', 'shop', '--yes')
    await expectWholeShop(stack, db)
  })
})
