// The node renders every page. These scripts only refresh it, and send its forms.

import { startCharts } from "./charts.js";
import { startForms } from "./forms.js";
import { startFragments } from "./fragments.js";
import { startItems } from "./items.js";
import { startRefreshing } from "./live.js";
import { startPrograms } from "./programs.js";
import { startSimulator } from "./simulator.js";
import { startToasts } from "./toasts.js";

startForms();
if (document.getElementById("toasts")) {
  startRefreshing();
  startCharts();
  startToasts();
  startItems();
  startFragments();
  startPrograms();
}
const simulation = document.getElementById("simulation");
if (simulation instanceof HTMLFormElement) startSimulator(simulation);
