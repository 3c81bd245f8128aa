import { AsyncLocalStorage } from 'node:async_hooks'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Programs } from './harness.js'

const tenants = new AsyncLocalStorage<string>()

export const CONTROL_FLOW: Programs = {
  async 'a loop with continue and break'({ call }) {
    for (const item of ['a', 'skip', 'b', 'c']) {
      if (item === 'skip') continue
      if ((await call(item)) === 'b') break
    }
  },
  async 'polling with one step name'({ call, sleep }) {
    let answers = ''
    while (answers.length < 3) {
      answers += await call('p')
      await sleep(1)
    }
    return answers
  },
  'a chain of then, catch and finally': ({ call, fail }) =>
    call('a')
      .then((a) => fail(`${a}b`))
      .catch((error) => call(error.message))
      .finally(() => call('last')),
  'a thrown string': ({ fail }) => fail('load', 1, 'gone').catch((error) => error === 'gone'),
  'reduce over promises': ({ call }) =>
    ['a', 'b', 'c'].reduce(async (path, item) => call(`${await path}/${item}`), Promise.resolve('')),
  'recursion over a tree'({ call }) {
    const visit = async (path: string): Promise<unknown> => {
      await call(path, path === 'r1' ? 2 : 1)
      return path.length === 3 ? path : Promise.all([visit(`${path}0`), visit(`${path}1`)])
    }
    return visit('r')
  },
  async 'an async generator that is left early'({ call }) {
    async function* pages() {
      try {
        for (let page = 1; ; page++) yield await call(`page ${page}`)
      } finally {
        await call('close')
      }
    }
    for await (const page of pages()) if (page === 'page 2') break
  },
  'queued calls of next, through yield*'({ call }) {
    async function* inner() {
      yield call('a', 2)
      return call('b')
    }
    async function* outer() {
      yield yield* inner()
    }
    const items = outer()
    return Promise.all([items.next(), items.next(), items.next()])
  },
  async 'for await over steps that have started'({ call }) {
    const seen: string[] = []
    for await (const item of [call('slow', 2), call('quick')]) seen.push(item)
    return seen
  },
  async 'await using, with a failure in the block'({ call, fail }) {
    const open = async (name: string) => {
      await call(`open ${name}`)
      return { [Symbol.asyncDispose]: async () => void (await call(`close ${name}`)) }
    }
    const work = async () => {
      await using _outer = await open('outer')
      await using _inner = await open('inner')
      await fail('work')
    }
    return work().catch(String)
  },
  'await using, with a failure in the disposal too'({ fail }) {
    const work = async () => {
      await using _file = { [Symbol.asyncDispose]: () => fail('close') }
      await fail('write')
    }
    return work().catch(({ name, error, suppressed }) => [name, error.message, suppressed.message])
  },
  async 'a lazy thenable'({ call }) {
    // biome-ignore lint/suspicious/noThenProperty: Query builders work like this.
    const query: PromiseLike<string> = { then: (resolve, reject) => call('query').then(resolve, reject) }
    return [await call('first'), await query, await query]
  },
  async 'a memoized promise'({ call }) {
    let token: Promise<string> | undefined
    const login = () => {
      token ??= call('login')
      return token
    }
    return [await Promise.all([login(), login()]), await call('work'), await login()]
  },
  async 'the order of microtasks after a step'({ call }) {
    const order: string[] = []
    const step = call('a')
    const returning = async () => step
    const awaiting = async () => await step
    await Promise.all([
      returning().then(() => order.push('return')),
      step.finally(() => {}).then(() => order.push('finally')),
      awaiting().then(() => order.push('await')),
      step.then(() => queueMicrotask(() => order.push('microtask'))),
      Promise.resolve(step).then(() => order.push('resolve')),
    ])
    return order
  },
  async 'process.nextTick between steps'({ call }) {
    await call('a')
    await new Promise((resolve) => process.nextTick(resolve))
    return call('b')
  },
  'a pipeline of Node streams': ({ call }) =>
    pipeline(
      Readable.from(['a', 'b', 'c']).map((item) => call(item)),
      async (items) => {
        let text = ''
        for await (const item of items) text += item
        return text
      },
    ),
  'a pipeline of web streams': ({ call }) =>
    Readable.toWeb(Readable.from(['a', 'b']))
      .pipeThrough(new TransformStream({ transform: (item, output) => output.enqueue(`${item}!`) }))
      .pipeTo(new WritableStream({ write: async (item) => void (await call(item)) })),
  'AsyncLocalStorage between steps': ({ call }) =>
    Promise.all(['ann', 'bob'].map((name) => tenants.run(name, () => call(name).then(() => tenants.getStore())))),
  'AsyncLocalStorage in the body of a step': ({ step, request }) =>
    tenants.run('ann', () => step('bill', () => request(`bill ${tenants.getStore()}`))),
}
