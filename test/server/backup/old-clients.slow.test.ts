import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import { restoreNode } from '../../../src/server/offline/restore.js'
import { runHoldfast } from '../../cli/cli-process.js'
import { rejectionOf, ServerFixture } from '../support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

it('after a restore at one of the old addresses, old clients, watchers and cursors get WRONG_CLUSTER', async () => {
  const nodes = await fixture.cluster(3)
  const node = nodes[0]!
  const old = await fixture.connect([node])
  await old.put('a', 1)
  const location = join(await fixture.folder(), 'backups')
  await runHoldfast('backup', 'create', location, '--backup-key', 'none', '--endpoints', node.client)
  const batches = old.watch()[Symbol.asyncIterator]()
  const { cursor } = (await batches.next()).value!

  await Promise.all(nodes.map((each) => each.stop({ drain: false })))
  const watching = rejectionOf(batches.next())
  await rm(node.directory, { recursive: true })
  await restoreNode({ location, backupKey: 'none', dataDir: node.directory, peers: [node.peer] })
  await node.start({ join: [] })

  const wrongCluster = { code: 'WRONG_CLUSTER' }
  expect(await watching).toMatchObject(wrongCluster)
  await expect(old.get('a')).rejects.toMatchObject(wrongCluster)
  await expect(old.put('a', 2)).rejects.toMatchObject(wrongCluster)
  await expect(old.cluster.status()).rejects.toMatchObject(wrongCluster)
  const db = await fixture.connect([node])
  expect(await db.get('a')).toBe(1)
  await expect(db.watch({ from: cursor })[Symbol.asyncIterator]().next()).rejects.toMatchObject(wrongCluster)
})
