import { Annotation, Command, DeltaChannel, interrupt, MemorySaver, START, StateGraph } from '@langchain/langgraph'
import type { BaseCheckpointSaver } from '@langchain/langgraph-checkpoint'
import { expect, it } from 'vitest'
import { HoldfastSaver } from '../../src/adapters/langgraph/index.js'
import { noise, simulated, storedBytes } from './fixtures.js'

const THREAD = { configurable: { thread_id: 'chat' } }
const append = (log: string[], lines: string[]) => [...log, ...lines]
const State = Annotation.Root({ document: Annotation<string>, turns: Annotation<number> })
const Memory = Annotation.Root({ ...State.spec, calls: Annotation<number> })
const countTurns = () =>
  new StateGraph(State).addNode('count', ({ turns = 0 }) => ({ turns: turns + 1 })).addEdge(START, 'count')

interface Chat {
  invoke(input: never, config: typeof THREAD): Promise<unknown>
}

function around(subgraph: object, checkpointer: BaseCheckpointSaver) {
  return new StateGraph(State)
    .addNode('inner', subgraph as never)
    .addEdge(START, 'inner')
    .compile({ checkpointer })
}

const GRAPHS: Record<string, (checkpointer: BaseCheckpointSaver) => Chat> = {
  'a subgraph': (checkpointer) => around(countTurns().compile(), checkpointer),
  'a subgraph with a memory': (checkpointer) => {
    const remember = new StateGraph(Memory).addNode('count', ({ calls = 0 }) => ({ calls: calls + 1, turns: calls }))
    return around(remember.addEdge(START, 'count').compile({ checkpointer: true }), checkpointer)
  },
  'a delta channel': (checkpointer) => {
    const log = new DeltaChannel<string[], string[]>((old, all) => all.reduce(append, old), { snapshotFrequency: 3 })
    return new StateGraph(Annotation.Root({ ...State.spec, log }))
      .addNode('note', ({ document }) => ({ log: [document.slice(0, 5)] }))
      .addEdge(START, 'note')
      .compile({ checkpointer })
  },
}

it(
  'prunes 100 turns of a 10 KB state to the size of one',
  simulated(async ({ db }) => {
    const checkpointer = new HoldfastSaver(db)
    const chat = countTurns().compile({ checkpointer })
    for (let turn = 1; turn <= 100; turn++) await chat.invoke({ document: noise(10_000, turn) }, THREAD)
    const { values } = await chat.getState(THREAD)
    expect(await storedBytes(db, ['langgraph'])).toBeGreaterThan(2_000_000)
    expect(await checkpointer.prune('chat', { keep: 10 })).toBe(290)
    expect(await checkpointer.prune('chat')).toBe(9)
    expect(await storedBytes(db, ['langgraph'])).toBeLessThan(15_000)
    expect((await chat.getState(THREAD)).values).toEqual(values)
  }),
)

it.each(Object.keys(GRAPHS))(
  'gives the results of MemorySaver for %s that is pruned while it runs',
  simulated(async ({ db }, name: string) => {
    const saver = new HoldfastSaver(db)
    const [chat, model] = [GRAPHS[name]!(saver), GRAPHS[name]!(new MemorySaver())]
    for (let turn = 1; turn <= 10; turn++) {
      const input = { document: noise(10_000, 1 + (turn % 2)) } as never
      const [result] = await Promise.all([chat.invoke(input, THREAD), saver.prune('chat')])
      expect(result).toEqual(await model.invoke(input, THREAD))
    }
    await saver.prune('chat')
    expect((await Array.fromAsync(saver.list(THREAD))).length).toBeLessThan(6)
  }),
)

it(
  'resumes an interrupted subgraph without repeating its earlier node',
  simulated(async ({ db }) => {
    const saver = new HoldfastSaver(db)
    let drafts = 0
    const review = new StateGraph(State)
      .addNode('draft', () => ({ turns: ++drafts }))
      .addNode('ask', () => ({ document: interrupt('Which?') }))
      .addEdge(START, 'draft')
      .addEdge('draft', 'ask')
    const chat = around(review.compile(), saver)
    await chat.invoke({ document: '' }, THREAD)
    await saver.prune('chat')
    expect(await chat.invoke(new Command({ resume: 'this' }), THREAD)).toEqual({ document: 'this', turns: 1 })
  }),
)

it(
  'refuses to keep nothing',
  simulated(({ db }) => expect(new HoldfastSaver(db).prune('chat', { keep: 0 })).rejects.toThrow(/call deleteThread/)),
)
