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
  status: "fails" | "not_checked" | "incomplete" | "passes";
  lock: string;
  findings: Finding[];
  cautions: { name: string; line: number; text: string }[];
  unchecked: string[];
  truncated: boolean;
  searches: { name: string; states: number; truncated: boolean }[];
  scope: string[];
  digest: string | null;
}

export interface Finding {
  property: string;
  severity: "error" | "warning" | "allowed" | "harmless";
  possible_only: boolean;
  sentence: string;
  remedy: string;
  trace: string | null;
}

export interface View {
  text: string;
  bare: string;
  svg: string;
  size: [width: number, height: number];
  steps: {
    note: string;
    state: string;
    violates: [property: string, meaning: string][];
    row: [top: number, bottom: number];
  }[];
  cause: string | null;
}

export interface Choice {
  step: string;
  note: string;
  is_fault: boolean;
  is_next: boolean;
  trace: string;
}

export interface Diagnosis {
  failures: number;
  doubt: string | null;
  locks: number;
  coverage: string;
  findings: {
    cause: string;
    severity: "error" | "warning" | "note";
    sentence: string;
    key: string;
    count: number;
    seen: number;
    remedy: string;
    evidence: [place: string, command: string, meaning: string][];
  }[];
  warnings: string[];
  notes: string[];
  timeline: string | null;
}

/** What a link contains. */
export interface Shared {
  description: string;
  trace: string;
  step: number;
}
