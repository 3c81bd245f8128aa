import type { Program, Programs } from './harness.js'

class Declined extends Error {
  override readonly name = 'Declined'
  readonly status = 402

  get isFinal(): boolean {
    return this.status < 500
  }
}

/** Returns what `read` finds in the result of a step, after a wait in which the host can crash. */
export function passing<T>(make: () => T, read: (value: T) => unknown = (value) => value): Program {
  return async ({ step, sleep }) => {
    const value = await step('make', make)
    await sleep(1)
    return read(value)
  }
}

export const ERRORS: Programs = {
  async 'try, catch and finally'({ call, fail }) {
    try {
      return await fail('charge')
    } catch (error) {
      return await call(String(error))
    } finally {
      await call('release')
    }
  },
  async 'a retry loop with backoff'({ call, fail, sleep }) {
    for (let attempt = 1; ; attempt++) {
      try {
        return await (attempt < 3 ? fail('send') : call('send'))
      } catch {
        await sleep(attempt)
      }
    }
  },
  'a body that throws synchronously': ({ step }) =>
    step('parse', () => JSON.parse('{')).catch((error) => [error instanceof SyntaxError, error.message]),
  'an error class with fields and a getter': ({ fail }) =>
    fail('pay', 1, new Declined('no')).catch((error) => error instanceof Declined && [error.status, error.isFinal]),
  'the cause of an error': ({ fail }) =>
    fail('pay', 1, new TypeError('outer', { cause: new Declined('inner') })).catch(({ cause }) => String(cause)),
  'an AggregateError from a body': ({ fail }) =>
    fail('all', 1, new AggregateError([new RangeError('a')])).catch(({ errors }) => errors.map(String)),
  'a SuppressedError from a body': ({ fail }) =>
    fail('pay', 1, new SuppressedError(new RangeError('close'), new Declined('no'))).catch(({ error, suppressed }) => [
      String(error),
      suppressed instanceof Declined,
    ]),
  'a DOMException': ({ fail }) =>
    fail('fetch', 1, new DOMException('late', 'TimeoutError')).catch((error) => [
      error instanceof DOMException,
      error.name,
      error.code,
    ]),
  'an error without a code': ({ fail }) => fail('a').catch((error) => [error.code, error.cause]),
  async 'one error that is caught twice, and changed'({ fail, sleep }) {
    const failing = fail('a')
    const first = await failing.catch((error) => error)
    first.message += ' again'
    await sleep(1)
    return failing.catch((error) => [error === first, error.message])
  },
  async 'a failure that is awaited late'({ call, fail }) {
    const failing = fail('early')
    await call('other', 2)
    return failing.catch(String)
  },
}

export const VALUES: Programs = {
  async 'a result that is changed afterwards'({ step, call }) {
    const items = await step('list', () => ['b', 'a'])
    items.push(await call('c'))
    return call(items.sort().join())
  },
  async 'a step that is awaited twice'({ step }) {
    const loading = step('load', () => ({}))
    return Object.is(await loading, await loading)
  },
  async 'a body that reads the variable of a loop'({ step, request }) {
    const steps: Promise<string>[] = []
    for (let page = 0; page < 3; page++) steps.push(step('load', () => request(`page ${page}`)))
    return Promise.all(steps)
  },
  'falsy results': ({ step }) => Promise.all([undefined, null, 0, '', false].map((value) => step('a', () => value))),
  'unusual numbers': passing(() => [-0, Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, 0.1, 1n, 2n ** 62n]),
  'undefined fields, and the order of keys': passing(() => ({ b: undefined, a: 1, 2: 0 }), Object.entries),
  'a Map, a Set and a Date': passing(() => [new Date(5), new Map([[1, new Set([2, 1])]])]),
  'a Buffer': passing(
    () => Buffer.from('hi'),
    (bytes) => bytes.toString('base64'),
  ),
  'an invalid Date': passing(() => new Date('soon'), String),
  async 'a body that reads one field while another changes'({ step, request, sleep }) {
    const order = { id: 'a', status: 'new' }
    let status = 'new'
    const shipping = step('ship', async () => ({ status: await request(order.id, 2), changed: 'status' }))
    await sleep(1).then(() => {
      order.status = 'slow'
      status = 'slow'
    })
    return [await shipping, order, status]
  },
}
