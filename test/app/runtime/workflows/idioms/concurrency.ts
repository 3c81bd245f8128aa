import { EventEmitter, on, once } from 'node:events'
import type { Programs } from './harness.js'

/** Like p-limit, it starts the next job from the callback of the one that has ended. */
function limiter(slots: number) {
  const queue: (() => void)[] = []
  let running = 0
  const startNext = () => {
    if (running < slots) queue.shift()?.()
  }
  const release = () => {
    running--
    startNext()
  }
  return (job: () => Promise<unknown>) =>
    new Promise((resolve, reject) => {
      queue.push(() => {
        running++
        void job().then(resolve, reject).finally(release)
      })
      startNext()
    })
}

/** Names and durations. With two at a time, no two jobs end in the same tick. */
const JOBS = Object.entries({ a: 3, b: 1, c: 1, d: 2, e: 2 })

export const CONCURRENCY: Programs = {
  'Promise.all with steps and plain values': ({ call }) => Promise.all([call('slow', 2), 7, call('quick')]),
  'Promise.all of nothing': () => Promise.all([]),
  'Promise.all with two failures': ({ call, fail }) =>
    Promise.all([fail('late', 2), fail('early'), call('other', 3)]).catch((error) => call(error.message, 3)),
  'Promise.all that fails while a step is running': ({ call, fail }) =>
    Promise.all([fail('early'), call('other', 3)]).catch(String),
  async 'Promise.allSettled'({ call, fail }) {
    const outcomes = await Promise.allSettled([call('a', 2), fail('b')])
    return outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : String(outcome.reason)))
  },
  'Promise.any with a failure first': ({ call, fail }) => Promise.any([fail('a'), call('b', 3), call('c', 2)]),
  'Promise.any with only failures': ({ fail }) =>
    Promise.any([fail('a', 2), fail('b')]).catch((error) => error.errors.map(String)),
  async 'Promise.race, whose loser is awaited later'({ call }) {
    const slow = call('slow', 3)
    return [await Promise.race([slow, call('quick')]), await call('between'), await slow]
  },
  async 'Promise.race, whose loser fails later'({ call, fail }) {
    return [await Promise.race([fail('slow', 2), call('quick')]), await call('next', 2)]
  },
  async 'Promise.race of steps that have both ended'({ call, sleep }) {
    const steps = [call('slow', 2), call('quick')]
    await sleep(3)
    return Promise.race(steps)
  },
  'a timeout that expires': ({ call, sleep }) =>
    Promise.race([call('slow', 3), sleep(1).then(() => Promise.reject(new Error('timeout')))]).catch(String),
  'a timeout that does not expire': ({ call, sleep }) =>
    Promise.race([call('quick'), sleep(3).then(() => Promise.reject(new Error('timeout')))]),
  async 'timers that are a millisecond apart, or equal'({ sleep }) {
    const order: number[] = []
    await Promise.all([1.0002, 1, 1.0001, 1, 0].map((ticks, index) => sleep(ticks).then(() => order.push(index))))
    return order
  },
  async 'timers that expire while the host is down'({ sleep }) {
    const order: number[] = []
    await Promise.all([0.303, 0.302, 0.301, 0.3].map((ticks) => sleep(ticks).then(() => order.push(ticks))))
    return order
  },
  async 'results in the order of completion'({ call, sleep }) {
    const order: string[] = []
    await Promise.all([3, 1, 2].map(async (ticks) => order.push(await call(`takes ${ticks}`, ticks))))
    await sleep(1)
    return order
  },
  async 'a lost update of a shared variable'({ call }) {
    let text = ''
    const append = async (name: string, ticks: number) => {
      text += await call(name, ticks)
    }
    await Promise.all([append('a', 2), append('b', 1)])
    return text
  },
  'branches that use the same step names': ({ step, request }) =>
    Promise.all(
      [3, 1].map(async (ticks) => {
        const order = await step('load', () => request(`order ${ticks}`, ticks))
        return step('ship', () => request(`ship ${order}`))
      }),
    ),
  'a limiter with a queue'({ call }) {
    const limit = limiter(2)
    return Promise.all(JOBS.map((job) => limit(() => call(...job))))
  },
  'workers that share an iterator'({ call }) {
    const jobs = JOBS.values()
    const work = async () => {
      const done: string[] = []
      for (const job of jobs) done.push(await call(...job))
      return done
    }
    return Promise.all([work(), work()])
  },
  async 'a sliding window with Promise.race'({ call }) {
    const running = new Map<string, Promise<string>>()
    for (const [name, ticks] of JOBS) {
      if (running.size === 2) running.delete(await Promise.race(running.values()))
      running.set(name, call(name, ticks))
    }
    return Promise.all(running.values())
  },
  'a mutex made of a promise chain'({ call }) {
    let tail = Promise.resolve('')
    const edit = (name: string) => {
      tail = tail.then(() => call(`read ${name}`)).then(() => call(`write ${name}`))
      return tail
    }
    return Promise.all([edit('a'), edit('b')])
  },
  async 'requests that are batched in a microtask'({ call }) {
    const keys: string[] = []
    const batch = Promise.resolve().then(() => call(keys.join()))
    const load = (key: string) => {
      keys.push(key)
      return batch
    }
    return Promise.all([load('a'), load('b')])
  },
  async 'a background loop that a flag stops'({ call }) {
    let isDone = false
    const beat = async () => {
      while (!isDone) await call('heartbeat', 2)
    }
    const beating = beat()
    await call('work', 3)
    isDone = true
    await beating
  },
  async 'forEach(async) whose branches end in time'({ call, sleep }) {
    const delays = [2, 1]
    // oxlint-disable-next-line typescript/no-misused-promises -- This is the idiom under test.
    delays.forEach(async (ticks) => void (await call(`ship ${await call(`order ${ticks}`, ticks)}`)))
    await sleep(4)
  },
  'a step that nothing awaits': async ({ call }) => void call('audit', 2),
  async 'events.once and events.on'({ call }) {
    const events = new EventEmitter()
    for (const ticks of [3, 1, 2]) void call(`takes ${ticks}`, ticks).then((name) => events.emit('done', name))
    const seen = await once(events, 'done')
    for await (const [name] of on(events, 'done')) {
      seen.push(name)
      if (seen.length === 3) break
    }
    return seen
  },
  async 'an AbortSignal that stops a loop'({ call, sleep }) {
    const controller = new AbortController()
    void sleep(3).then(() => controller.abort('enough'))
    while (!controller.signal.aborted) await call('work', 2)
    return controller.signal.reason
  },
  'an AbortSignal that stops the body of a step'({ step, sleep }) {
    const controller = new AbortController()
    void sleep(2).then(() => controller.abort())
    const listening = step('listen', () => once(new EventEmitter(), 'never', { signal: controller.signal }))
    return listening.catch(({ name, code }) => [name, code])
  },
}
