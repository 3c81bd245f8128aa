import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Holdfast, InitResult } from '../../src/client/index.js'
import { formatDuration } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { pluralize, REPLICAS_MAX } from '../../src/common/base/placement.js'
import { clusterCommand } from '../command.js'
import { type Context, ignoreUnavailable, withCluster } from '../context.js'
import { isServing } from '../dev/status-changes.js'
import { type ClusterOptions, credentialsOf, endpointsOf, integer } from '../input/arguments.js'
import { parseKey, splitKeyList } from '../input/keys.js'
import { writeJson, writeLine } from '../output/terminal.js'

const POLL_MS = 100
const RETRY_MS = 500
const NOTE_INTERVAL_MS = 10_000
const INIT_TIMEOUT_MS = 30_000

interface InitCommandOptions extends ClusterOptions {
  readonly replicas?: number
  readonly splitAt?: readonly string[]
}

export function initCommand(context: Context): Command {
  return clusterCommand('init', {
    details: `
Contacts the first reachable node, which finds the others through the peer addresses in its --join
setting. Waits up to --timeout for all of them to start. If the cluster exists already, the command
changes nothing and succeeds.`,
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
      const result = await initOnceStarted(context, options)
      if (result.created)
        await ignoreUnavailable(() => withCluster(context, options, (db) => waitUntilServing(db, options.timeout)))
      if (options.json) await writeJson(context.terminal, result)
      else await writeLine(context.terminal, `cluster ${result.cluster} with ${pluralize(result.nodes.length, 'node')}`)
      const note = warningFor(result, options)
      if (note !== null) context.terminal.note(`${note}\n`)
    })
}

/** Repeats the request while nodes are missing. `UNAVAILABLE` means that it had no effect, so any node may get the next. */
async function initOnceStarted({ initCluster, terminal }: Context, options: InitCommandOptions): Promise<InitResult> {
  const { replicas, splitAt, timeout } = options
  const endpoints = endpointsOf(options, terminal.env)
  const initOptions = {
    ...(replicas === undefined ? {} : { replicas }),
    ...(splitAt === undefined ? {} : { splitAt: splitAt.map((key) => parseKey(key)) }),
    timeout,
    ...credentialsOf(options, terminal.env),
  }
  const untilMs = performance.now() + timeout
  let nextNoteMs = 0
  for (;;) {
    try {
      return await initCluster(endpoints, initOptions)
    } catch (error) {
      const nowMs = performance.now()
      if (!(error instanceof HoldfastError) || error.code !== 'UNAVAILABLE' || nowMs + RETRY_MS > untilMs) throw error
      if (nowMs >= nextNoteMs && !options.json) {
        terminal.note(`waiting up to ${formatDuration(timeout)} for the nodes to start: ${error.message}\n`)
        nextNoteMs = nowMs + NOTE_INTERVAL_MS
      }
    }
    await sleep(RETRY_MS)
  }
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
