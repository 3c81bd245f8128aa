import { createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { CliHarness } from '../harness.js'
import { Cart, users } from './tenants.js'

export type RunningShop = Awaited<ReturnType<typeof startShop>>

/** Starts a node and a host of the shop, without tenants. */
export async function startShop() {
  const cluster = await startLocalCluster({ nodes: 1 })
  const { db, endpoints } = cluster
  const logger = toLeveledLogger(silentLogger)
  const app = await createApp(db, { name: 'shop', modules: [Cart], timeout: '1m', watchdogTimeout: 0, logger })
  await users.migrate(db)
  const cli = new CliHarness((options) => connect({ ...options, endpoints }))
  /** No argument may contain a space. The shop's backups are unencrypted. */
  const holdfast = (line: string, input?: string) => {
    const keyFlags = line.startsWith('backup create ') ? ['--backup-key', 'none'] : []
    return cli.run([...line.split(' '), ...keyFlags], input)
  }
  const stop = async () => {
    await app.close()
    await cluster.stop()
  }
  return { db, app, endpoints, holdfast, stop }
}
