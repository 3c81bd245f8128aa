import { HumanMessage } from '@langchain/core/messages'
import { Annotation, Command, interrupt, Send, START, StateGraph } from '@langchain/langgraph'
import { describe, expect, it, vi } from 'vitest'
import { createChat } from '../../docs/snippets/adapters/langgraph.js'
import { HoldfastSaver } from '../../src/adapters/langgraph/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { noise, simulated, storedBytes, whileLeadersCrash } from './fixtures.js'

const THREAD = { configurable: { thread_id: 'chat' } }
const IMAGES = [1, 2, 3].map((seed) => `data:image/png;base64,${noise(300_000, seed)}`)
const IMAGES_BYTES = IMAGES.join('').length
const photos = () => new HumanMessage({ content: IMAGES.map((url) => ({ type: 'image_url', image_url: { url } })) })
const countMessages = async (messages: unknown[]) => `${messages.length} messages`

const State = Annotation.Root({
  document: Annotation<string>,
  log: Annotation<string[]>({ reducer: (log, lines) => [...log, ...lines], default: () => [] }),
})

/** A graph of two steps that change only `log`. */
function twoSteps(db: Holdfast) {
  return new StateGraph(State)
    .addNode('first', () => ({ log: ['first'] }))
    .addNode('second', () => ({ log: ['second'] }))
    .addEdge(START, 'first')
    .addEdge('first', 'second')
    .compile({ checkpointer: new HoldfastSaver(db) })
}

const splitByKind = (db: Holdfast) =>
  Promise.all(['chunks', 'uploads', 'writes'].map((kind) => db.cluster.split(['langgraph', kind])))

describe('a graph with HoldfastSaver', () => {
  it(
    'continues a chat with three images in another process after an interrupt',
    simulated(async (cluster) => {
      await createChat(cluster.db, countMessages).invoke({ messages: [photos()] }, THREAD)
      const chat = createChat(cluster.client(), countMessages)
      expect((await chat.getState(THREAD)).tasks[0]!.interrupts).toMatchObject([{ value: 'Send this reply?' }])
      const { messages } = await chat.invoke(new Command({ resume: true }), THREAD)
      expect(messages.map(({ content }) => content)).toEqual([photos().content, '1 messages'])
    }),
  )

  it(
    'does not store the images again when the chat goes on',
    simulated(async ({ db }) => {
      const chat = createChat(db, countMessages)
      const say = async (message: HumanMessage) => {
        await chat.invoke({ messages: [message] }, THREAD)
        await chat.invoke(new Command({ resume: true }), THREAD)
        return storedBytes(db, ['langgraph'])
      }
      const afterImages = await say(photos())
      let afterTalk = 0
      for (const text of ['one', 'two', 'three']) afterTalk = await say(new HumanMessage(text))
      expect(afterImages).toBeLessThan(2.2 * IMAGES_BYTES)
      expect(afterTalk - afterImages).toBeLessThan(IMAGES_BYTES / 4)
    }),
  )

  it(
    'keeps the values of two branches apart, although their channels have equal versions',
    simulated(async ({ db }) => {
      const graph = twoSteps(db)
      await graph.invoke({ document: 'original' }, THREAD)
      const { config } = await graph.getState(THREAD)
      const documents = [noise(5_000, 'left'), noise(5_000, 'right')]
      const branches = []
      for (const document of documents) branches.push(await graph.updateState(config, { document }, 'first'))
      const states = []
      for (const branch of branches) states.push(await graph.invoke(null, branch))
      expect(states.map(({ document }) => document)).toEqual(documents)
    }),
  )

  it(
    'copies each checkpoint of a thread with all its values',
    simulated(async ({ db }) => {
      const graph = twoSteps(db)
      const saver = new HoldfastSaver(db)
      await graph.invoke({ document: noise(5_000) }, THREAD)
      const originals = await Array.fromAsync(saver.list(THREAD))
      expect(originals).toHaveLength(4)
      for (const { config, checkpoint } of originals) {
        const copy = await saver.get(await graph.updateState(config, null, '__copy__'))
        expect(copy!.channel_values).toEqual(checkpoint.channel_values)
      }
    }),
  )

  it.each(['sync', 'async', 'exit'] as const)(
    'repeats only the interrupted one of eight parallel tasks, with durability %s',
    simulated(async ({ db }, durability: 'sync' | 'async' | 'exit') => {
      const names = Array.from({ length: 8 }, (_, index) => `task ${index}`)
      const work = vi.fn(({ document }: typeof State.State) => ({
        log: [document === 'task 7' ? interrupt<string, string>('name?') : document],
      }))
      const graph = new StateGraph(State)
        .addNode('work', work)
        .addConditionalEdges(START, () => names.map((document) => new Send('work', { document })))
        .compile({ checkpointer: new HoldfastSaver(db) })
      await graph.invoke({}, { ...THREAD, durability })
      const { log } = await graph.invoke(new Command({ resume: 'task 7' }), { ...THREAD, durability })
      expect(log.toSorted()).toEqual(names.toSorted())
      expect(work).toHaveBeenCalledTimes(9)
    }),
  )

  it(
    'loses no message while leaders crash',
    simulated(async (cluster) => {
      await splitByKind(cluster.db)
      const chat = createChat(cluster.db, countMessages)
      const questions = Array.from({ length: 8 }, (_, index) => noise(20_000, index))
      const { crashes } = await whileLeadersCrash(cluster, async () => {
        for (const question of questions) {
          await chat.invoke({ messages: [new HumanMessage(question)] }, THREAD)
          await chat.invoke(new Command({ resume: true }), THREAD)
        }
      })
      const { values } = await createChat(cluster.client(), countMessages).getState(THREAD)
      expect(crashes).toBeGreaterThan(0)
      expect(values.messages.map(({ content }: HumanMessage) => content)).toEqual(
        questions.flatMap((question, index) => [question, `${2 * index + 1} messages`]),
      )
    }),
  )
})
