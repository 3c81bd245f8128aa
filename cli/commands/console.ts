import { once } from 'node:events'
import { Command, Option } from 'commander'
import { AuditLog } from '../../src/common/access/audit.js'
import { connectionOf } from '../../src/client/connections.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock } from '../../src/client/real-ports.js'
import type { ConsoleSecurity } from '../../src/app/console/console.js'
import { NodeLogger } from '../../src/common/process/node-logger.js'
import { serveConsole } from '../admin/apps.js'
import { address, type ClusterOptions, deadlineOption, endpointOption } from '../input/arguments.js'
import { type Context, withCluster } from '../context.js'
import { processLogger } from '../node/logging.js'
import { writeLine } from '../output/terminal.js'

export function consoleCommand(context: Context): Command {
  return new Command('console')
    .description('serve pages that show the cluster, its hosts, runs, entities and data')
    .addOption(
      new Option('--listen <host:port>', 'outside loopback only with the certificate of a host; port 0: any free one')
        .argParser(address)
        .default('127.0.0.1:7700'),
    )
    .addOption(endpointOption())
    .addOption(deadlineOption())
    .addHelpText(
      'after',
      `
Runs until Ctrl-C. \`holdfast dev\` serves the same pages by itself.
With --certs each visitor logs in with a user and a secret, and has the rights of that user.

Examples:
  holdfast console
  holdfast console -e 10.0.0.5:7400 --listen 127.0.0.1:8080`,
    )
    .action((options: ClusterOptions & { listen: string }) =>
      withCluster(context, options, async (db) => {
        const { url, close } = await serveConsole(db, options.listen, securityOf(db, context))
        const stopped = Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')])
        await writeLine(context.terminal, `The console is at ${url}`)
        await stopped
        close()
      }),
    )
}

function securityOf(db: Holdfast, context: Context): ConsoleSecurity | undefined {
  const { dialerOptions, addresses } = connectionOf(db)
  const { certificates } = dialerOptions
  if (!certificates) return undefined
  const audit = new AuditLog(new NodeLogger(processLogger('warn'), () => null, realClock), realClock)
  const { kind = 'user' } = certificates.current.own ?? {}
  return {
    tls: kind === 'user' ? null : { certificates, allowsPlaintext: false, audit },
    connect: (login) => context.connect({ endpoints: addresses(), certs: certificates.folder, ...login, audit: true }),
  }
}
