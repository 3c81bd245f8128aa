import { statSync } from 'node:fs'
import { Argument, InvalidArgumentError, Option } from 'commander'
import { expectName } from '../../src/app/model/entity/definition.js'
import { integer } from './arguments.js'

export function appName(text: string): string {
  expectName('the name of the app', text)
  return text
}

export const appArgument = () => new Argument('<app>', 'the app').argParser(appName)

export const httpOption = () =>
  new Option('--http <app=port>', "serve the app's HTTP gateway on this port; can be repeated").argParser(
    (text, previous: ReadonlyMap<string, number> | undefined) => {
      const [, app, port] = /^(.+)=(.+)$/.exec(text) ?? []
      if (app === undefined) throw new InvalidArgumentError('Expected APP=PORT, as in shop=7800.')
      return new Map(previous).set(appName(app), integer({ min: 0, max: 65_535 })(port!))
    },
  )

export function existingFolder(path: string): string {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory()) return path
  throw new InvalidArgumentError('Expected a folder that exists.')
}
