import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { OTHER_VARIABLES, settingNames, variableOf } from '../../cli/node/start-config.js'
import { filesUnder, root } from './project.js'

const KNOWN = new Set([...settingNames.map(variableOf), ...OTHER_VARIABLES])

function variablesIn(paths: readonly string[]): Set<string> {
  const texts = paths.map((path) => readFileSync(join(root, path), 'utf8'))
  return new Set(texts.flatMap((text) => text.match(/\bHOLDFAST_[A-Z0-9_]+/g) ?? []))
}

it('docs/reference/environment.md lists exactly the variables that a node knows', () => {
  expect(variablesIn(['docs/reference/environment.md'])).toEqual(KNOWN)
})

it('a node knows exactly the variables that the code uses', () => {
  // The tests of the command line also make up unknown names, and the list itself proves no use.
  const isEvidence = (path: string) => !/^(test\/cli\/start-|cli\/node\/start-config)/.test(path)
  const sources = ['src', 'cli', 'test'].flatMap((folder) => filesUnder(folder, '.ts')).filter(isEvidence)
  const used = variablesIn([...sources, ...filesUnder('tools', '.mjs'), 'vitest.config.js'])
  expect(new Set([...used, ...settingNames.map(variableOf)])).toEqual(KNOWN)
})
