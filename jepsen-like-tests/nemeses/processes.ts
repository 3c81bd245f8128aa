import { type NodeProcess, waitUntil } from '../cluster/processes.js'
import { messageOf } from '../runner/command.js'
import { chooseNodes, formatNodes, type NemesisTarget, processesOf, targets } from './targets.js'
import type { ActiveFault, Nemesis, NemesisContext } from './types.js'

const READY_TIMEOUT_MS = 60_000

const TARGET_DESCRIPTIONS: Readonly<Record<NemesisTarget, string>> = {
  one: 'one node',
  leader: 'the node that leads most ranges',
  minority: 'the largest minority of the nodes',
  majority: 'a majority',
  all: 'all nodes',
}

function nemesisPerTarget(
  verb: string,
  about: string,
  act: (nodes: readonly NodeProcess[]) => Promise<() => Promise<void>>,
): Nemesis[] {
  return targets.map((target) => ({
    name: `${verb}-${target}`,
    about: `${about} ${TARGET_DESCRIPTIONS[target]}`,
    family: 'processes',
    whyUnsupported: async () => null,
    inject: async (context): Promise<ActiveFault | null> => {
      const chosen = await chooseNodes(context, target)
      // Nodes that are already down are omitted.
      const numbers = chosen?.filter((number) => processesOf(context, [number])[0]!.isUp) ?? []
      if (numbers.length === 0) return null
      const heal = await act(processesOf(context, numbers))
      return { description: `${verb} ${formatNodes(numbers)} (${target})`, heal }
    },
  }))
}

const kill = nemesisPerTarget('kill', 'kill -9 of', async (nodes) => {
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')))
  return async () => {
    for (const node of nodes) if (!node.isUp) node.start()
  }
})

/** To its peers, a paused node looks like a suspended virtual machine or a long garbage collection. */
const pause = nemesisPerTarget('pause', 'SIGSTOP, later SIGCONT, of', async (nodes) => {
  for (const node of nodes) if (node.isUp) node.signal('SIGSTOP')
  return async () => {
    for (const node of nodes) if (node.isUp) node.signal('SIGCONT')
  }
})

/** A graceful shutdown, in which the node first transfers its leaderships. */
const stopLeader: Nemesis = {
  name: 'stop-leader',
  about: 'the busiest leader gets SIGTERM, transfers its leaderships, and is restarted',
  family: 'processes',
  whyUnsupported: async () => null,
  inject: async (context) => {
    const numbers = await chooseNodes(context, 'leader')
    if (numbers === null) return null
    const [node] = processesOf(context, numbers) as [NodeProcess]
    if (!node.isUp) return null
    await node.kill('SIGTERM')
    return {
      description: `SIGTERM of ${formatNodes(numbers)} (leader), which transfers its leaderships`,
      heal: async () => {
        if (!node.isUp) node.start()
      },
    }
  },
}

const rollingRestart: Nemesis = {
  name: 'rolling-restart',
  about: 'each node in turn gets SIGTERM and is restarted; the next one follows when it is ready',
  family: 'processes',
  whyUnsupported: async () => null,
  inject: async (context) => {
    const running = restartAll(context)
    // `heal` rethrows the error. Until then it must not count as an unhandled rejection.
    running.catch(() => {})
    return { description: 'SIGTERM and start of each node in turn', heal: () => running }
  },
}

async function restartAll({ cluster }: NemesisContext): Promise<void> {
  for (const [index, node] of cluster.nodes.entries()) {
    await node.kill('SIGTERM')
    node.start()
    try {
      await waitUntil('/readyz', READY_TIMEOUT_MS, async () => {
        // Restart the node if a concurrent fault has made it exit.
        if (!node.isUp) node.start()
        return (await node.isReady()) ? true : null
      })
    } catch (error) {
      throw new Error(`node ${index + 1} after its restart: ${messageOf(error)}`)
    }
  }
}

/** Crashes, stops and restarts of processes. */
export const processNemeses: readonly Nemesis[] = [...kill, ...pause, stopLeader, rollingRestart]
