import '../src/common/process/server-package.js'
import type { Context } from './context.js'
import { restoreDefaultActionsInPid1 } from './interrupt.js'
import { processTerminal, withEscapedControls } from './output/terminal.js'
import { runCli } from './program.js'

/** By this time, a first attempt to connect has either succeeded or failed. */
const SLOW_CONNECT_MS = 3_000

const client = () => import('../src/client/index.js')

restoreDefaultActionsInPid1()
const context: Context = {
  terminal: withEscapedControls(processTerminal()),
  async connect(options, onWaiting) {
    const { connect } = await client()
    const timer = onWaiting && setTimeout(onWaiting, SLOW_CONNECT_MS)
    return connect(options).finally(() => clearTimeout(timer))
  },
  initCluster: async (addresses, options) => (await client()).initCluster(addresses, options),
  exitCode: 0,
}
process.exitCode = await runCli(process.argv.slice(2), context)
if (context.hasAppCode) process.stdout.write('', () => process.exit())
