import { messageOf } from '../runner/command.js'
import { eventually, type NodeProcess } from '../cluster/processes.js'
import { choose, named, processesOf, type Target, targets } from './targets.js'
import type { Nemesis, NemesisContext, Strike } from './types.js'

const READY_WITHIN_MS = 60_000

const whom: Readonly<Record<Target, string>> = {
  one: 'one node',
  leader: 'the node that leads most ranges',
  minority: 'the largest minority of the nodes',
  majority: 'a majority',
  all: 'all nodes',
}

function onTargets(
  verb: string,
  about: string,
  act: (nodes: readonly NodeProcess[]) => Promise<() => Promise<void>>,
): Nemesis[] {
  return targets.map((target) => ({
    name: `${verb}-${target}`,
    about: `${about} ${whom[target]}`,
    family: 'processes',
    whyNot: async () => null,
    strike: async (context): Promise<Strike | null> => {
      const chosen = await choose(context, target)
      // Nodes that are already down are omitted.
      const numbers = chosen?.filter((number) => processesOf(context, [number])[0]!.isUp) ?? []
      if (numbers.length === 0) return null
      const heal = await act(processesOf(context, numbers))
      return { what: `${verb} ${named(numbers)} (${target})`, heal }
    },
  }))
}

const kill = onTargets('kill', 'kill -9 of', async (nodes) => {
  await Promise.all(nodes.map((node) => node.end('SIGKILL')))
  return async () => {
    for (const node of nodes) if (!node.isUp) node.start()
  }
})

/** Looks to the others like a suspended virtual machine or a long garbage collection. */
const pause = onTargets('pause', 'SIGSTOP, later SIGCONT, of', async (nodes) => {
  for (const node of nodes) if (node.isUp) node.signal('SIGSTOP')
  return async () => {
    for (const node of nodes) if (node.isUp) node.signal('SIGCONT')
  }
})

/** A node that is stopped in an orderly way transfers its leaderships first. */
const stopLeader: Nemesis = {
  name: 'stop-leader',
  about: 'the busiest leader gets SIGTERM, transfers its leaderships, and is restarted',
  family: 'processes',
  whyNot: async () => null,
  strike: async (context) => {
    const numbers = await choose(context, 'leader')
    if (numbers === null) return null
    const [node] = processesOf(context, numbers) as [NodeProcess]
    if (!node.isUp) return null
    await node.end('SIGTERM')
    return {
      what: `SIGTERM of ${named(numbers)} (leader), which transfers its leaderships`,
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
  whyNot: async () => null,
  strike: async (context) => {
    const going = restartAll(context)
    // Handled in `heal`; an earlier failure must not count as unhandled.
    going.catch(() => {})
    return { what: 'SIGTERM and start of each node in turn', heal: () => going }
  },
}

async function restartAll({ cluster }: NemesisContext): Promise<void> {
  for (const [at, node] of cluster.nodes.entries()) {
    await node.end('SIGTERM')
    node.start()
    try {
      await eventually('/readyz', READY_WITHIN_MS, async () => {
        // Like a supervisor, as another fault may have ended the node.
        if (!node.isUp) node.start()
        return (await node.isReady()) ? true : null
      })
    } catch (error) {
      throw new Error(`node ${at + 1} after its restart: ${messageOf(error)}`)
    }
  }
}

/** Crashes, stops and restarts of processes. */
export const processNemeses: readonly Nemesis[] = [...kill, ...pause, stopLeader, rollingRestart]
