import '../src/common/process/server-package.js'
import { restoreDefaultActionsInPid1 } from './interrupt.js'
import { processTerminal, withEscapedControls } from './output/terminal.js'
import { runCli } from './program.js'

const client = () => import('../src/client/index.js')

restoreDefaultActionsInPid1()
process.exitCode = await runCli(process.argv.slice(2), {
  terminal: withEscapedControls(processTerminal()),
  connect: async (options) => (await client()).connect(options),
  initCluster: async (addresses, options) => (await client()).initCluster(addresses, options),
  exitCode: 0,
})
