/** The table of runs, in which each child is nested under its parent. */
import { RejectedError } from '../../../app/model/entity/calls/outcome.js'
import { type EntityKey, keys, parseLogKey, type ShardKey, shardNumber } from '../../../app/model/entity/rows.js'
import type { RunDescription } from '../../../app/model/workflow/api/types.js'
import { CHILD_ID_PREFIX } from '../../../app/model/workflow/graphs/graph.js'
import { readShardRecords, type StoredEntityType, shardsOf } from '../../../app/runtime/storage/inspect/lists.js'
import {
  readDescription,
  readDescriptionOfOpenSteps,
  readHistory,
  readRun,
} from '../../../app/runtime/storage/inspect/runs.js'
import { type Content, html } from '../html.js'
import { badge, dim, duration, link, PATHS, table, time } from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'
import { runDurationMs } from '../timeline.js'
import { problemsOf } from './run.js'

const CHILDREN_PER_STEP_MAX = 10
/** Loading stops at this many runs, however deep or wide their families are. */
const RUNS_MAX = 4 * PAGE_ROWS

interface RunName {
  readonly app: string
  readonly type: string
  readonly id: string
}

interface TreeNode extends RunName {
  readonly key: EntityKey
  readonly description: RunDescription
  readonly children: TreeNode[]
}

/**
 * Renders runs in the given order, except that a family stays together. Ancestors are added for context, and with
 * `withChildren` also a few children of each step.
 */
export async function runTree(
  request: ConsoleRequest,
  runs: readonly RunName[],
  { withChildren = false } = {},
): Promise<Content> {
  const nodes = await loadFamilies(request, runs, withChildren)
  const roots = new Set<TreeNode>()
  const parentOf = ({ app, description }: TreeNode) =>
    description.parent && nodes.get(runPathOf({ app, ...description.parent }))
  for (const node of nodes.values()) {
    parentOf(node)?.children.push(node)
    let root = node
    // An id can be used again after its run was deleted, so stored parents can form a cycle.
    for (let depth = 0; parentOf(root) && depth < nodes.size; depth++) root = parentOf(root)!
    roots.add(root)
  }
  const shown = new Set<TreeNode>()
  const rowsOf = (node: TreeNode, depth: number): Content[][] => {
    if (shown.has(node)) return []
    shown.add(node)
    const children = inOrder(node.children)
    return [row(node, depth, parentOf(node)), ...children.flatMap((child) => rowsOf(child, depth + 1))]
  }
  const rows = [...roots].flatMap((root) => rowsOf(root, 0))
  return table(['Status', 'Run', 'Workflow', 'Started', 'Duration', 'Problem'], rows, 'No matching runs.')
}

/** Groups siblings by workflow, in the order of their starts. The items of a map keep their order, since their starts race. */
function inOrder(siblings: readonly TreeNode[]): TreeNode[] {
  const byStart = siblings.toSorted((a, b) => a.description.startedAt - b.description.startedAt)
  const workflows = [...new Set(byStart.map(({ type }) => type))]
  return byStart.sort((a, b) => workflows.indexOf(a.type) - workflows.indexOf(b.type) || itemOf(a.id) - itemOf(b.id))
}

/** Finds one page of the runs whose id starts with `text`. A workflow can be named too, as in `checkout/order-1`. */
export async function findRunsById(
  { db }: ConsoleRequest,
  workflows: readonly StoredEntityType[],
  text: string,
): Promise<RunName[]> {
  const found: RunName[] = []
  const searchShard = async (shard: ShardKey, prefix: string) => {
    const end = keys.entity({ shard, id: `${prefix}\u{10ffff}` })
    // A run has many rows, so each scan takes one and the next skips the others. Numbers sort after its revisions.
    for (let start = keys.entity({ shard, id: prefix }); found.length <= PAGE_ROWS;) {
      let id: string | undefined
      for await (const { key } of db.scan({ start, end, limit: 1, keysOnly: true })) id = parseLogKey(key).id
      if (id === undefined) return
      found.push({ app: shard.app, type: shard.type, id })
      start = keys.commit({ shard, id }, 0)
    }
  }
  const exact: RunName[] = []
  for (const workflow of workflows) {
    const { app, type } = workflow
    const records = await readShardRecords(db, workflow)
    const shards = shardsOf(workflow).filter((shard) => records[shard.number]?.counts !== undefined)
    const prefixes = text.startsWith(`${type}/`) ? [text, text.slice(type.length + 1)] : [text]
    for (const prefix of prefixes.filter(Boolean)) {
      exact.push({ app, type, id: prefix })
      await Promise.all(shards.map((shard) => searchShard(shard, prefix)))
    }
  }
  // An exact match must not be crowded out by longer ids. Those that do not exist are dropped when they are loaded.
  return [...exact, ...found.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, PAGE_ROWS)]
}

/** Returns undefined if there is no such run. */
export async function readStartedAt({ db }: ConsoleRequest, key: EntityKey): Promise<number | undefined> {
  try {
    return (await readRun(db, key)).startedAt
  } catch (error) {
    if (error instanceof RejectedError) return undefined
    throw error
  }
}

async function loadFamilies(request: ConsoleRequest, runs: readonly RunName[], withChildren: boolean) {
  const workflows = await request.inspectableTypes('workflow')
  const nodes = new Map<string, TreeNode>()
  const requested = new Set<string>()
  // Only a function's journal names its finished children.
  const read = withChildren ? readDescription : readDescriptionOfOpenSteps
  const load = async (run: RunName): Promise<TreeNode[]> => {
    const { app, type, id } = run
    const workflow = workflows.find((each) => each.app === app && each.type === type)
    if (workflow === undefined || requested.has(runPathOf(run))) return []
    requested.add(runPathOf(run))
    const key: EntityKey = { shard: { app, type, number: shardNumber(id, workflow.shards) }, id }
    try {
      return [{ app, type, id, key, description: await read(request.db, key), children: [] }]
    } catch (error) {
      // Retention may have deleted the run since it was listed.
      if (error instanceof RejectedError) return []
      throw error
    }
  }
  const loadAll = async (
    first: readonly RunName[],
    relativesOf: (node: TreeNode) => RunName[] | Promise<RunName[]>,
  ) => {
    for (let next = first; next.length > 0;) {
      const loaded = (await Promise.all(next.map(load))).flat()
      for (const node of loaded) nodes.set(runPathOf(node), node)
      next = (await Promise.all(loaded.map(relativesOf))).flat().slice(0, Math.max(0, RUNS_MAX - nodes.size))
    }
  }
  const parentsOf = ({ app, description }: TreeNode) => (description.parent ? [{ app, ...description.parent }] : [])
  await loadAll(runs, (node) => (withChildren ? childrenOf(request, node) : []))
  await loadAll([...nodes.values()].flatMap(parentsOf), parentsOf)
  return nodes
}

/** A description names only the children that need attention. The completed ones are in the history. */
async function childrenOf({ db }: ConsoleRequest, { app, key, description }: TreeNode): Promise<RunName[]> {
  const completed = description.steps.reduce((sum, { children }) => sum + (children?.completed ?? 0), 0)
  const history = completed > 0 && completed <= RUNS_MAX ? await readHistory(db, key) : []
  return description.steps.flatMap(({ name, children }) => {
    if (children === undefined) return []
    const { workflow, stuck = [], failed, open } = children
    const started = history.flatMap(({ step, child }) => (step === name && child ? [child] : []))
    const ids = [...new Set([...stuck, ...failed, ...open, ...started])]
    return ids.slice(0, CHILDREN_PER_STEP_MAX).map((id) => ({ app, type: workflow, id }))
  })
}

function row({ app, type, id, description }: TreeNode, depth: number, parent: TreeNode | undefined): Content[] {
  const name = link(
    PATHS.run,
    { app, type, id },
    parent === undefined ? id : childLabel(description, parent.description),
  )
  return [
    badge(description.status),
    depth === 0 ? name : html`<span class="child" style="--depth: ${depth}" title="${id}">${name}</span>`,
    html`<span class="nowrap">${dim(`${app} / `)}${link(PATHS.runs, { app, type }, type)}</span>`,
    time(description.startedAt),
    duration(runDurationMs(description)),
    problemsOf(description)[0]?.text,
  ]
}

/** The id of a child is a hash. Its workflow and its position in a map or loop say more. */
function childLabel({ workflow, id }: RunDescription, parent: RunDescription): string {
  if (!id.startsWith(CHILD_ID_PREFIX)) return id
  const isOneOfMany = parent.steps.some(({ type, children }) => children?.workflow === workflow && type !== 'child')
  return isOneOfMany || itemOf(id) > 0 ? `${workflow} #${itemOf(id)}` : workflow
}

function itemOf(childId: string): number {
  return Number(childId.slice(childId.lastIndexOf('.') + 1)) || 0
}

function runPathOf({ app, type, id }: RunName): string {
  return `${app}/${type}/${id}`
}
