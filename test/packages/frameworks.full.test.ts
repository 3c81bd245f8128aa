// Uses the tarballs of `npm run package` with real frameworks and bundlers, which it installs from the npm registry.

import { afterAll, beforeAll, describe } from 'vitest'
import { CHROMIUM } from '../support/chromium.js'
import { bundlersSuite } from './frameworks/bundlers.js'
import { nestSuite } from './frameworks/nest.js'
import { nextSuite } from './frameworks/next.js'
import { svelteKitSuite } from './frameworks/sveltekit.js'
import { packTarballs } from './frameworks/tarballs.js'
import { removeProjects } from './projects.js'

beforeAll(packTarballs)
afterAll(removeProjects)

describe('bundlers', bundlersSuite)
describe('NestJS', nestSuite)
describe.runIf(CHROMIUM)('the template auction', nextSuite)
describe.runIf(CHROMIUM)('SvelteKit', svelteKitSuite)
