import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Holdfast, InitResult } from '../../src/client/index.js'
import { pluralize, REPLICAS_MAX } from '../../src/common/base/placement.js'
import { clusterCommand } from '../command.js'
import { type Context, ignoreUnavailable, withCluster } from '../context.js'
import { isServing } from '../dev/status-changes.js'
import { type ClusterOptions, credentialsOf, endpointsOf, integer } from '../input/arguments.js'
import { parseKey, splitKeyList } from '../input/keys.js'
import { writeJson, writeLine } from '../output/terminal.js'

const SERVING_MS_MAX = 5_000
const POLL_MS = 100
const INIT_TIMEOUT_MS = 30_000

interface InitCommandOptions extends ClusterOptions {
  readonly replicas?: number
  readonly splitAt?: readonly string[]
}

export function initCommand(context: Context): Command {
  return clusterCommand('init', {
    details: `
Contacts the first reachable node, which finds the others through the peer addresses in its --join
setting.`,
    examples: [
      'holdfast init -e 127.0.0.1:7400',
      'holdfast init -e 10.0.0.1:7400 --replicas 3 --split-at g,n,t',
      `holdfast init --split-at '["user",5000]' --split-at '["user",9000]'`,
    ],
    timeoutMs: INIT_TIMEOUT_MS,
  })
    .option(
      '--replicas <n>',
      'replicas per range (default: 3, which a smaller cluster reaches as nodes join)',
      integer({ min: 1, max: REPLICAS_MAX }),
    )
    .option(
      '--split-at <keys...>',
      'create the initial ranges with these split keys',
      (text, previous: readonly string[] = []) => [...previous, ...splitKeyList(text)],
    )
    .action(async (options: InitCommandOptions) => {
      const result = await context.initCluster(endpointsOf(options, context.terminal.env), {
        ...(options.replicas === undefined ? {} : { replicas: options.replicas }),
        ...(options.splitAt === undefined ? {} : { splitAt: options.splitAt.map((key) => parseKey(key)) }),
        timeout: options.timeout,
        ...credentialsOf(options, context.terminal.env),
      })
      const shortTimeout = { ...options, timeout: Math.min(options.timeout, SERVING_MS_MAX) }
      if (result.created)
        await ignoreUnavailable(() =>
          withCluster(context, shortTimeout, (db) => waitUntilServing(db, shortTimeout.timeout)),
        )
      if (options.json) await writeJson(context.terminal, result)
      else await writeLine(context.terminal, `cluster ${result.cluster} with ${pluralize(result.nodes.length, 'node')}`)
      const note = warningFor(result, options)
      if (note !== null) context.terminal.note(`${note}\n`)
    })
}

/**
 * Waits until every range has a leader. The nodes need a moment to open their replicas, and `holdfast status` would
 * report a lost majority during that time.
 */
async function waitUntilServing(db: Holdfast, timeoutMs: number): Promise<void> {
  const untilMs = performance.now() + timeoutMs
  while (!isServing(await db.cluster.status(), 1) && performance.now() < untilMs) await sleep(POLL_MS)
}

/** A note about results that the user may not expect. */
function warningFor({ created, nodes }: InitResult, { replicas, splitAt }: InitCommandOptions): string | null {
  if (!created) {
    const ignored = [replicas === undefined ? [] : ['--replicas'], splitAt === undefined ? [] : ['--split-at']].flat()
    return `the cluster already existed${ignored.length === 0 ? '' : `, so ${ignored.join(' and ')} had no effect`}`
  }
  if (nodes.length > 1) return null
  return 'a cluster with one node does not replicate anything: to add nodes, start them with --join and the peer address of this one'
}
