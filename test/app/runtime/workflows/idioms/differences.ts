/** The programs that do not behave as in Node. The workflow reference has a row for each `rule`. */
import { passing } from './data.js'
import type { Program } from './harness.js'

interface Difference {
  readonly title: string
  readonly rule: string
  readonly program: Program
}

export interface ReportedDifference extends Difference {
  readonly report: RegExp
  readonly isDevelopmentOnly?: true
}

const NOT_FOUND = new Error('not found')

/** The run has an error or a warning. */
export const REPORTED: readonly ReportedDifference[] = [
  {
    title: 'forEach(async) just before the return',
    rule: 'A return ends all branches',
    // oxlint-disable-next-line typescript/no-misused-promises -- This is the mistake under test.
    program: async ({ call }) => ['a', 'b'].forEach(async (item) => void (await call(`ship ${await call(item)}`))),
    report: /a branch of it awaits the step a, and would never continue/,
  },
  {
    title: 'a failure that nothing handles',
    rule: 'An unhandled rejection does not end the process',
    program({ call, fail }) {
      void fail('mail')
      return call('ship', 2)
    },
    report: /mail failed/,
  },
  {
    title: 'a failure after the return',
    rule: 'An unhandled rejection does not end the process',
    program: async ({ fail }) => void fail('mail'),
    report: /mail failed/,
  },
  {
    title: 'I/O outside a step',
    rule: 'Only steps can be awaited',
    program: ({ request }) => request('fetch'),
    report: /waits for something that is not a step/,
  },
  {
    title: 'a step inside a step',
    rule: 'Only steps can be awaited',
    program: ({ step, call }) => step('outer', () => call('inner')),
    report: /do not use ctx inside a step/,
  },
  ...Object.entries({
    setTimeout: () => setTimeout(() => {}),
    setInterval: () => clearInterval(setInterval(() => {})),
    'AbortSignal.timeout': () => AbortSignal.timeout(1),
  }).map(([name, use]) => ({
    title: `${name} outside a step`,
    rule: 'Timers are not replayed',
    program: async () => void use(),
    report: new RegExp(`called ${name}\\(\\) outside a step`),
    isDevelopmentOnly: true as const,
  })),
  {
    title: 'a variable that a body assigns, and the function returns',
    rule: 'A replay skips the bodies of steps',
    async program({ step }) {
      let total = 0
      await step('count', () => {
        total = 5
      })
      return total
    },
    report: /a replay returns another value|step count uses total/,
    isDevelopmentOnly: true,
  },
  ...Object.entries<() => unknown>({
    'an instance of a class': () => new URL('https://example.com/'),
    'a function': () => ({ close() {} }),
    'an error': () => Promise.allSettled([Promise.reject(NOT_FOUND)]),
    'a huge bigint': () => 2n ** 70n,
    'half an emoji': () => '😀'.slice(0, 1),
    'a sparse array': () => Array(2),
    'a symbol key': () => ({ [Symbol.for('a')]: 1 }),
    'an object key': () => new Map([[{}, 1]]),
    'a match of a pattern': () => /a/.exec('a'),
  }).map(([what, make]) => ({
    title: `${what} in a result`,
    rule: 'Results are copies',
    program: passing(make, () => 'stored'),
    report: /the result can't be stored/,
  })),
  {
    title: 'where the result has such a value',
    rule: 'Results are copies',
    program: passing(() => ['a', /b/]),
    report: /RegExp.*, at \[1\];/,
  },
]

/** The engine cannot be sure of these mistakes, so it warns in the host's log. Their steps have names of their own. */
export const LOGGED: readonly ReportedDifference[] = [
  ...Object.entries<(step: Promise<unknown>) => Promise<unknown>>({
    await: async (step) => await step,
    'a helper that returns the step': async (step) => step,
    'a callback': (step) => step,
    'Promise.all': (step) => Promise.all([step]),
  }).map(([how, waitFor]) => ({
    title: `a branch that waits through ${how} when the function returns`,
    rule: 'A return ends all branches',
    program: (({ call }) => {
      void waitFor(call(`charge with ${how}`, 2)).then(() => call('ship'))
      return call('confirm')
    }) satisfies Program,
    report: new RegExp(`awaits the step charge with ${how}, and will not continue`),
  })),
  {
    title: 'a variable that one body assigns, and another reads',
    rule: 'A replay skips the bodies of steps',
    async program({ step, request }) {
      let invoice = ''
      await step('create invoice', async () => {
        invoice = await request('invoice')
      })
      await step('pay', () => request(`pay ${invoice}`))
    },
    report: /step create invoice uses invoice, which changed/,
    isDevelopmentOnly: true,
  },
  {
    title: 'a nested array that a body adds to',
    rule: 'A replay skips the bodies of steps',
    async program({ step, request }) {
      const chat = { messages: ['hi'] }
      await step('answer', () => chat.messages.push('hello'))
      await step('save', () => request(JSON.stringify(chat)))
    },
    report: /step answer uses chat.messages.push, which changed/,
    isDevelopmentOnly: true,
  },
  {
    title: 'a counter that moves on before the body starts',
    rule: 'A body starts later, and may run again',
    program({ step, request }) {
      const steps: Promise<string>[] = []
      let page = 0
      for (; page < 2; page++) steps.push(step('load page', () => request(`page ${page}`)))
      return Promise.all(steps)
    },
    report: /step load page(#2)? uses page, which changed/,
    isDevelopmentOnly: true,
  },
  {
    title: 'a buffer that is cleared before the body starts',
    rule: 'A body starts later, and may run again',
    program({ step, request }) {
      const batch = new Set(['a'])
      const flushing = step('flush', () => request([...batch].join()))
      batch.clear()
      return flushing
    },
    report: /step flush uses batch, which changed/,
    isDevelopmentOnly: true,
  },
]

/** Nothing tells the user. `results` has that of plain JavaScript, and that of a workflow. */
export const SILENT: readonly (Difference & { readonly results: readonly [unknown, unknown] })[] = [
  {
    title: 'the identity of a result',
    rule: 'Results are copies',
    async program({ step }) {
      const offers = [{ cents: 5 }]
      return offers.includes(await step('choose', () => offers[0]!))
    },
    results: [true, false],
  },
  {
    title: 'the identity of an error',
    rule: 'Errors are copies',
    program: ({ fail }) => fail('load', 1, NOT_FOUND).catch((error) => error === NOT_FOUND),
    results: [true, false],
  },
  {
    title: 'a variable that a body reads through a helper',
    rule: 'A body starts later, and may run again',
    program({ step }) {
      let page = 1
      const path = () => `/${page}`
      const loading = step('load', () => path())
      page++
      return loading
    },
    results: ['/1', '/2'],
  },
]
