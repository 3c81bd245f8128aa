// Runs the visitors and the provider. It answers each command on standard input with a line of JSON.
import { createInterface } from 'node:readline'
import { Crowd } from './crowd.js'
import { logIn, post } from './http-client.js'
import { ACCOUNTANT, type Books } from './model.js'
import { Provider } from './provider.js'

const provider = new Provider(new URL(process.env.PROVIDER_URL!))
const crowd = new Crowd()

const commands = {
  openPages: () => crowd.openPages(),
  measureCapacity: (durationMs: number) => crowd.measureCapacity(durationMs),
  arrive: (perSecond: number) => crowd.arrive(perSecond),
  stopArriving: () => crowd.stopArriving(),
  setProvider(speed: 'slow' | 'fast') {
    provider.isSlow = speed === 'slow'
  },
  report: () => crowd.report,
  ledger: () => provider.ledger,
  books: async () => post<Books>('/books', null, await logIn(ACCOUNTANT)),
}

export type Commands = typeof commands

for await (const line of createInterface(process.stdin)) {
  const { name, args } = JSON.parse(line) as { name: keyof Commands; args: unknown[] }
  try {
    console.log(JSON.stringify({ result: await Reflect.apply(commands[name], null, args) }))
  } catch (error) {
    console.log(JSON.stringify({ error: String(error) }))
  }
}
process.exit()
