import { Counter, Gauge, Registry } from 'prom-client'
import { openMetricsServer } from '../../src/app/process/monitoring/server.js'
import { connectionOf } from '../../src/client/connections.js'
import type { Holdfast } from '../../src/client/index.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import type { Logger } from '../../src/common/base/ports.js'
import { formatAddress, type HostPort, isLoopback } from '../../src/common/process/addresses.js'
import type { BackupJob, FollowProgress } from '../../src/server/backup/backup-job.js'

/** Serves the metrics of a continuous backup until it is closed. */
export async function serveBackupMetrics(
  db: Holdfast,
  job: BackupJob,
  { address, note }: { address: HostPort; note(text: string): void },
): Promise<{ close(): void }> {
  if (connectionOf(db).credentials.certs === undefined && !isLoopback(address.host))
    throw invalidArgument('--metrics', formatAddress(address), 'an address on loopback, unless you pass --certs')
  const logger: Logger = { log: (_level, message, fields = {}) => note(`${message} ${JSON.stringify(fields)}`) }
  const server = await openMetricsServer(db, { insecure: false, logger }, () => renderBackupMetrics(job.progress))
  note(`serving metrics at ${await server.listen(address)}`)
  return server
}

export function renderBackupMetrics({ lagMs, failures, gapAgeMs }: FollowProgress): Promise<string> {
  const registry = new Registry()
  const metric = (name: string, help: string) => ({ name: `holdfast_backup_${name}`, help, registers: [registry] })
  new Gauge(metric('lag_seconds', 'Age of the oldest write that may not be backed up.')).set(lagMs / 1_000)
  new Gauge(metric('gap_age_seconds', 'Time since changes were last missed.')).set(gapAgeMs / 1_000)
  new Counter(metric('failures_total', 'Rounds that failed, and were retried.')).inc(failures)
  return registry.metrics()
}
