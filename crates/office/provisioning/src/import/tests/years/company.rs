//! A company that changes from month to month, and knows who is who.

use proptest::prelude::*;
use proptest::test_runner::TestRng;

const FOUNDERS: usize = 12;
const DESKS: std::ops::Range<u32> = 101..119;
const GIVEN_NAMES: [&str; 5] = ["Anna", "Jörg", "Cleo", "Dora", "Emil"];

/// What makes the sources of a company harder to match.
#[derive(Clone, Copy, Debug, Default)]
pub struct Habits {
    /// The phone systems shorten the names, and the other sources lack the numbers of some employees.
    pub shortens_names: bool,
    /// The PBX has one mail address at all extensions, and the lists have that address for some employees.
    pub shares_mailbox: bool,
    /// Employees without a desk give the number of the first employee, the receptionist, as their work number.
    pub has_switchboard: bool,
    /// A newcomer may get the staff number of a leaver in any month.
    pub reuses_staff_numbers: bool,
}

#[derive(Clone, Debug)]
pub struct Employee {
    /// Never changes. Every row has it as its department, which the rules do not read.
    pub key: String,
    /// The id in a staff list.
    pub staff_number: String,
    pub given_name: &'static str,
    pub family_name: String,
    /// The user name at the identity provider, and the first part of the mail address.
    pub nickname: String,
    /// What the employee has typed into the portal of billing.
    pub typed_mail: Option<String>,
    pub number: Option<u32>,
    /// Chooses the form of the shortened name, and whether the directories have the number.
    pub style: usize,
    /// The lists have the shared mailbox in place of the employee's own.
    pub uses_shared_mailbox: bool,
    pub is_active: bool,
    /// Another employee has or had the same name. Only ids tell the two apart.
    pub has_namesake: bool,
    /// Nothing but an id connects the employee with an earlier entry.
    pub is_unrecognisable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Event {
    Joins,
    JoinsWithoutNumber,
    Leaves,
    /// A newcomer gets the desk of a leaver at once.
    IsSucceeded,
    Returns,
    Marries,
    Moves,
    Swaps,
    EditsMail,
    ReusesNickname,
    NamesakeJoins,
    ReturnsMarried,
    /// A newcomer gets the staff number of a leaver with the same given name at once, and perhaps the desk. A shared mailbox
    /// passes on with the job.
    ReusesStaffNumber,
    /// A boss without a number joins, and then an assistant with the same given name. The two are the last employees.
    BossJoins,
}

pub struct Company {
    pub employees: Vec<Employee>,
    pub habits: Habits,
    pub rng: TestRng,
    family_names: usize,
    /// The employees who have had an event in this month.
    busy: Vec<usize>,
}

impl Habits {
    /// Returns each of the 16 sets in turn, beginning with all habits.
    pub fn numbered(number: usize) -> Habits {
        let [shortens_names, shares_mailbox, has_switchboard, reuses_staff_numbers] =
            [1, 2, 4, 8].map(|bit| number & bit == 0);
        Habits { shortens_names, shares_mailbox, has_switchboard, reuses_staff_numbers }
    }
}

impl Event {
    pub const ORDINARY: [Event; 9] = [
        Self::Joins,
        Self::JoinsWithoutNumber,
        Self::Leaves,
        Self::IsSucceeded,
        Self::Returns,
        Self::Marries,
        Self::Moves,
        Self::Swaps,
        Self::EditsMail,
    ];
    pub const RARE: [Event; 3] = [Self::ReusesNickname, Self::NamesakeJoins, Self::ReturnsMarried];
}

impl Employee {
    pub fn name(&self) -> String {
        format!("{} {}", self.given_name, self.family_name)
    }

    pub fn short_name(&self) -> String {
        let Employee { given_name, family_name, .. } = self;
        match self.style % 3 {
            0 => format!("{}. {family_name}", &given_name[..1]),
            1 => family_name.clone(),
            _ => format!("{family_name}, {given_name} (Sales)"),
        }
    }

    /// Returns whether a directory leaves the employee's number to a source of phones that shortens names.
    pub fn may_lack_number(&self) -> bool {
        self.style % 4 == 1
    }

    pub fn mail(&self) -> String {
        format!("{}@mail.test", self.nickname)
    }
}

impl Company {
    pub fn new(rng: TestRng, habits: Habits) -> Company {
        let mut company = Company { employees: Vec::new(), habits, rng, family_names: 0, busy: Vec::new() };
        for _ in 0..FOUNDERS {
            company.apply(Event::Joins);
        }
        company
    }

    pub fn begin_month(&mut self) {
        self.busy.clear();
        if self.habits.has_switchboard {
            // The receptionist has no events, so that only a colleague could change her entry.
            self.busy.push(0);
        }
    }

    pub fn switchboard(&self) -> Option<u32> {
        self.employees[0].number.filter(|_| self.habits.has_switchboard)
    }

    pub fn pick<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.rng.next_u32() as usize % items.len().max(1)).cloned()
    }

    pub fn flips(&mut self) -> bool {
        self.rng.next_u32().is_multiple_of(2)
    }

    /// Returns the employee of the event; `None` if no employee fits.
    pub fn apply(&mut self, event: Event) -> Option<&Employee> {
        let desk = self.free_desk();
        let is_seated = |employee: &Employee| employee.is_active && employee.number.is_some();
        let can_return = |employee: &Employee| {
            !employee.is_active && !employee.nickname.is_empty() && !employee.staff_number.is_empty()
        };
        let place = match event {
            Event::Joins => self.hire(desk),
            Event::JoinsWithoutNumber => self.hire(None),
            Event::Leaves | Event::IsSucceeded => {
                let leaver = self.choose(|employee| employee.is_active)?;
                self.employees[leaver].is_active = false;
                if event == Event::Leaves { leaver } else { self.hire(self.employees[leaver].number) }
            }
            Event::Returns | Event::ReturnsMarried => {
                let place = self.choose(can_return)?;
                if event == Event::ReturnsMarried {
                    self.marry(place);
                }
                self.employees[place].is_active = true;
                self.employees[place].number = desk;
                place
            }
            Event::Marries => {
                let place = self.choose(|employee| employee.is_active)?;
                self.marry(place);
                place
            }
            Event::Moves => {
                let place = self.choose(|employee| employee.is_active)?;
                self.employees[place].number = Some(desk?);
                place
            }
            Event::Swaps => {
                let [one, other] = [self.choose(is_seated)?, self.choose(is_seated)?];
                let number = self.employees[one].number;
                self.employees[one].number = std::mem::replace(&mut self.employees[other].number, number);
                one
            }
            Event::EditsMail => {
                let [place, colleague] =
                    [self.choose(is_seated)?, self.choose(|employee| employee.is_active)?];
                let mail = if self.flips() {
                    self.employees[colleague].mail()
                } else {
                    format!("home{place}@private.test")
                };
                self.employees[place].typed_mail = Some(mail);
                place
            }
            Event::ReusesNickname => {
                let leaver = self.choose(can_return)?;
                let place = self.hire(desk);
                self.employees[place].nickname = std::mem::take(&mut self.employees[leaver].nickname);
                self.employees[place].given_name = self.employees[leaver].given_name;
                place
            }
            Event::ReusesStaffNumber => {
                // Without the staff number, no source could tell the leaver from a namesake.
                let leaver = self.choose(|employee| is_seated(employee) && !employee.has_namesake)?;
                self.employees[leaver].is_active = false;
                let number = if self.flips() { self.employees[leaver].number } else { desk };
                let place = self.hire(number);
                self.employees[place].staff_number = std::mem::take(&mut self.employees[leaver].staff_number);
                self.employees[place].uses_shared_mailbox = self.employees[leaver].uses_shared_mailbox;
                self.employees[place].given_name = self.employees[leaver].given_name;
                place
            }
            Event::BossJoins => {
                let desk = desk?;
                let boss = self.hire(None);
                let assistant = self.hire(Some(desk));
                self.employees[assistant].given_name = self.employees[boss].given_name;
                assistant
            }
            Event::NamesakeJoins => {
                let other = self.choose(|_| true)?;
                // No source without ids tells a namesake at a leaver's desk from the leaver.
                let place = self.hire(desk.filter(|_| desk != self.employees[other].number));
                self.employees[place].given_name = self.employees[other].given_name;
                self.employees[place].family_name = self.employees[other].family_name.clone();
                self.employees[place].has_namesake = true;
                self.employees[other].has_namesake = true;
                place
            }
        };
        Some(&self.employees[place])
    }

    fn hire(&mut self, number: Option<u32>) -> usize {
        let place = self.employees.len();
        let family_name = self.new_family_name();
        self.employees.push(Employee {
            key: format!("E{place}"),
            staff_number: format!("E{place}"),
            given_name: GIVEN_NAMES[place % GIVEN_NAMES.len()],
            nickname: family_name.to_lowercase(),
            family_name,
            typed_mail: None,
            number,
            style: place,
            uses_shared_mailbox: self.habits.shares_mailbox && place % 3 == 2,
            is_active: true,
            has_namesake: false,
            is_unrecognisable: false,
        });
        self.busy.push(place);
        place
    }

    fn marry(&mut self, place: usize) {
        let family_name = self.new_family_name();
        let changes_mail = self.flips();
        let employee = &mut self.employees[place];
        if changes_mail {
            employee.nickname = family_name.to_lowercase();
        }
        employee.family_name = family_name;
        let is_hidden = self.habits.shortens_names && employee.may_lack_number();
        employee.is_unrecognisable |= !employee.is_active || employee.number.is_none() || is_hidden;
    }

    fn new_family_name(&mut self) -> String {
        self.family_names += 1;
        format!("Berg{}", self.family_names)
    }

    /// The desks of leavers count as free, so numbers are used again.
    fn free_desk(&mut self) -> Option<u32> {
        let is_free = |desk: &u32| {
            !self.employees.iter().any(|employee| employee.is_active && employee.number == Some(*desk))
        };
        self.pick(&DESKS.filter(is_free).collect::<Vec<_>>())
    }

    fn choose(&mut self, fits: impl Fn(&Employee) -> bool) -> Option<usize> {
        let places = (0..self.employees.len())
            .filter(|place| !self.busy.contains(place) && fits(&self.employees[*place]));
        let place = self.pick(&places.collect::<Vec<_>>())?;
        self.busy.push(place);
        Some(place)
    }
}
