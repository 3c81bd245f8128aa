// Tests the tarballs of `npm run package` in empty projects. It needs the npm registry. The suites are loaded by this
// one file, so that they share one installation.

import { afterAll, beforeAll, describe } from 'vitest'
import { sweep } from '../support/sweep.js'
import { isFullVolume } from '../support/volume.js'
import { contentsSuite } from './contents.js'
import { copiesSuite } from './copies.js'
import { installProjects, projects, removeProjects } from './projects.js'
import { runtimesSuite } from './runtimes.js'
import { templatesSuite } from './templates.js'
import { usageSuite } from './usage.js'

beforeAll(installProjects)
afterAll(removeProjects)

describe('the contents of the packages', contentsSuite)
sweep(describe).each([
  ['installed with npm', projects.npm, { isBrief: false }],
  ["in pnpm's strict layout", projects.pnpm, { isBrief: !isFullVolume }],
])('both packages, %s', (_, project, options) => usageSuite(project, options))
describe('the templates of holdfast new', templatesSuite)
describe('two copies of the SDK', copiesSuite)
describe('the SDK alone', runtimesSuite)
