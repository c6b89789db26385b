// The messages of the engine. `../../src` defines them, and explains each field.

export interface Requests {
  libraries: Record<string, never>;
  check: { description: string; max_states: number };
  simulate: { description: string; from: number; to: number };
  view: { trace: string };
  choices: { trace: string; after: number };
  example: Record<string, never>;
  diagnose: { logs: string[]; keys: string[] };
}

export interface Results {
  libraries: [name: string, description: string][];
  check: Outcome;
  simulate: Outcome;
  view: View;
  choices: Choice[];
  example: string;
  diagnose: Diagnosis;
}

/** Has exactly one field. One that is not listed here is the result. */
export interface Reply {
  progress?: Progress;
  partial?: Outcome;
  error?: { message: string; line: number | null };
}

export interface Progress {
  task: string;
  count: number;
}

export interface Outcome {
  status: "fails" | "not_checked" | "incomplete" | "partly_checked" | "passes";
  lock: string;
  findings: Finding[];
  cautions: { name: string; line: number; text: string }[];
  unchecked: string[];
  truncated: boolean;
  searches: { name: string; states: number; truncated: boolean }[];
  scope: string[];
  digest: string | null;
}

export interface Failure {
  failure: string;
  sentence: string;
  cause?: [id: string, sentence: string] | null;
  remedy: string;
}

export interface Finding extends Failure {
  severity: "error" | "warning" | "allowed" | "harmless";
  possible_only: boolean;
  trace: string | null;
}

export interface View {
  text: string;
  bare: string;
  picture: string;
  svg: string;
  legend: [svg: string, meaning: string][];
  size: [width: number, height: number];
  steps: {
    note: string;
    state: string;
    failures: [id: string, sentence: string][];
    row: [top: number, bottom: number];
  }[];
  failure: Failure | null;
}

export interface Choice {
  step: string;
  note: string;
  is_fault: boolean;
  is_next: boolean;
  trace: string;
}

export interface Diagnosis {
  verdict: string;
  severity: "error" | "warning" | "note" | null;
  coverage: string;
  findings: (Failure & {
    severity: "error" | "warning" | "note";
    extent: string;
    example: [caption: string, lines: string[][]] | null;
  })[];
  warnings: string[];
  notes: string[];
  timeline: string | null;
}

/** What `../precompute.js` prints. `view` is the trace of the first finding. */
export interface Opening {
  description: string;
  outcome: Outcome;
  view: View;
}

/** Where a text in an editor comes from. An edit or a fix makes it the visitor's. */
export type Source = "example" | "link" | "visitor";

/** The settings of Check or of Simulate. */
export type Search =
  | { kind: "check"; maxStates: number }
  | { kind: "simulate"; firstSeed: number; seeds: number };

/** An edit of one line of a description, meant to remove a finding. */
export interface Fix {
  finding: Finding;
  after: string;
  /** Counted from 1. */
  line: number;
  removed: string;
  added: string;
}

/** What a link contains. */
export interface Shared {
  description: string;
  /** What the sender has run. Without it, the page checks the description. */
  search?: Search;
  trace?: string;
  step?: number;
}
