import type { Command } from 'commander'
import { connectionOf } from '../../src/client/connections.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock } from '../../src/client/real-ports.js'
import { AuditLog } from '../../src/common/access/audit.js'
import { NodeLogger } from '../../src/common/process/node-logger.js'
import type { ConsoleSecurity } from '../../src/platform/console/console.js'
import { serveConsole } from '../admin/apps.js'
import { clusterCommand } from '../command.js'
import { type Context, withCluster } from '../context.js'
import { address, type ClusterOptions } from '../input/arguments.js'
import { interruptible } from '../interrupt.js'
import { processLogger } from '../node/logging.js'
import { writeLine } from '../output/terminal.js'
import { serveUntilStopped } from '../serve.js'

export function consoleCommand(context: Context): Command {
  return clusterCommand('console', {
    details: `
Runs until Ctrl-C. "holdfast dev" starts a console by itself. With --certs, each user logs in with a
password and has only their own permissions. Listening outside loopback requires a host certificate.`,
    examples: ['holdfast console', 'holdfast console -e 10.0.0.5:7400 --listen 127.0.0.1:8080'],
    json: false,
  })
    .option('--listen <host:port>', 'address to serve on; port 0 picks a free port', address, '127.0.0.1:7700')
    .action((options: ClusterOptions & { listen: string }) =>
      withCluster(context, options, async (db) => {
        const { url, close } = await serveConsole(db, options.listen, consoleSecurity(db, context))
        await interruptible(async (stop) => {
          await writeLine(context.terminal, `The console is at ${url}`)
          await serveUntilStopped(db, stop)
        }).finally(close)
      }),
    )
}

/** If the cluster uses TLS, the console requires a login. It serves HTTPS unless it has only a user certificate or none. */
function consoleSecurity(db: Holdfast, context: Context): ConsoleSecurity | undefined {
  const { dialerOptions, addresses } = connectionOf(db)
  const { certificates } = dialerOptions
  if (!certificates) return undefined
  const audit = new AuditLog(new NodeLogger(processLogger('warn'), () => null, realClock), realClock)
  const { kind = 'user' } = certificates.current.own ?? {}
  return {
    tls: kind === 'user' ? null : { certificates, allowsPlaintext: false, audit },
    connect: (login) => context.connect({ endpoints: addresses(), certs: certificates.folder, ...login }),
  }
}
