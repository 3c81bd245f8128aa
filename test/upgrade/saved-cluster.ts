/** The data directory and a backup of a node of an earlier release, with a shop that has a tenant and open runs. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createApp } from '../../src/app/index.js'
import { connect, type Holdfast, initCluster } from '../../src/client/index.js'
import { LIBRARY_VERSION } from '../../src/common/base/library.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { type NodeOptions, startNode } from '../../src/server/node/start.js'
import { leaveOpen, planOf } from '../app/runtime/workflows/changes/open-runs.js'
import { CliHarness } from '../cli/harness.js'
import { addTenant, Cart, users } from '../cli/restore/tenants.js'

const logger = toLeveledLogger(silentLogger)

export function savedClusterOf(release: string) {
  const folder = `test/upgrade/saved-${release}`
  return { folder, directory: join(folder, 'directory.tar.gz'), backup: join(folder, 'backup') }
}

export async function freeAddresses(): Promise<Pick<NodeOptions, 'listen' | 'peerListen'>> {
  const [client, peer] = await freePorts(2)
  return { listen: `127.0.0.1:${client}`, peerListen: `127.0.0.1:${peer}` }
}

/** Starts a node whose files stay small, until `stack` is disposed of. */
export async function useNode(stack: AsyncDisposableStack, options: Omit<NodeOptions, 'logger'>): Promise<void> {
  const node = await startNode({ ...options, logger, walSegmentBytes: 4 * 2 ** 20, diskReserveBytes: 1 })
  stack.defer(() => node.stop({ drain: false }))
}

export async function useClient(stack: AsyncDisposableStack, endpoint: string) {
  const options = { endpoints: [endpoint], timeout: '1m' as const }
  const db = stack.adopt(await connect(options), (each) => each.close())
  const cli = new CliHarness(() => connect(options))
  const holdfast = async (...args: string[]) => {
    const { exit, err } = await cli.run(args)
    assert.equal(exit, 0, err)
  }
  return { db, holdfast }
}

export async function useShop(stack: AsyncDisposableStack, db: Holdfast) {
  const modules = [Cart, planOf({ isChanged: false })]
  const app = await createApp(db, { name: 'shop', modules, timeout: '1m', watchdogTimeout: 0, logger })
  stack.defer(() => app.close())
  return { db, app }
}

export async function writeFixture(): Promise<void> {
  const saved = savedClusterOf(LIBRARY_VERSION)
  using dataDir = mkdtempDisposableSync(join(tmpdir(), 'holdfast-fixture-'))
  mkdirSync(saved.folder)
  {
    await using stack = new AsyncDisposableStack()
    const addresses = await freeAddresses()
    await useNode(stack, { dataDir: dataDir.path, ...addresses })
    await initCluster([addresses.listen])
    const { db, holdfast } = await useClient(stack, addresses.listen)
    const shop = await useShop(stack, db)
    await users.migrate(db)
    await addTenant(shop, 'old')
    await leaveOpen(shop.app)
    await holdfast('backup', 'create', saved.backup)
  }
  execFileSync('tar', ['-czf', saved.directory, '--owner=0', '--group=0', '-C', dataDir.path, '.'])
}
