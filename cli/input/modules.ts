import { pathToFileURL } from 'node:url'
import { messageOf } from '../../src/app/model/entity/calls/outcome.js'
import { importApp } from '../../src/app/process/import-app.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { Context } from '../context.js'

/** Imports the files of an app that `flag` has named, which runs their code in this process. */
export function importModules(context: Context, flag: string, files: readonly string[]): Promise<object[]> {
  context.hasAppCode ||= files.length > 0
  return Promise.all(files.map((file) => importModule(flag, file)))
}

async function importModule(flag: string, file: string): Promise<object> {
  try {
    return await importApp(pathToFileURL(file).href)
  } catch (error) {
    const advice = file.endsWith('.ts') ? "; compile it, or set NODE_OPTIONS='--import tsx'" : ''
    throw new HoldfastError('INVALID_ARGUMENT', `cannot load ${file} from ${flag}: ${messageOf(error)}${advice}`)
  }
}
